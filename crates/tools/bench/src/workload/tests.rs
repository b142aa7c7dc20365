use super::*;

fn parse(text: &str) -> Result<Workload, Problems> {
    Workload::parse(text, "w", &|name| Err(format!("{name}: no such file")))
}

fn complaint(text: &str) -> String {
    parse(text).expect_err("it is wrong").to_string()
}

#[test]
fn the_standard_workloads_are_read() {
    let read = |name: &str| parse(standard(OsStr::new(name)).expect("a mix")).expect("it is right");
    let a = read("workload_a");
    let b = read("workload_b");
    let c = read("workload_c");
    let d = read("workload_d");
    let e = read("workload_e");
    let f = read("workload_f");
    let shares = |workload: &Workload| {
        let mix = workload.mix;
        format!("{} {} {} {} {}", mix.read, mix.update, mix.insert, mix.scan, mix.read_modify_write)
    };
    assert_eq!(shares(&a), "0.5 0.5 0 0 0");
    assert_eq!(shares(&b), "0.95 0.05 0 0 0");
    assert_eq!(shares(&c), "1 0 0 0 0");
    assert_eq!(shares(&d), "0.95 0 0.05 0 0");
    assert_eq!(shares(&e), "0 0 0.05 0.95 0");
    assert_eq!(shares(&f), "0.5 0 0 0 0.5");
    assert_eq!((d.distribution, e.scan_records.clone()), (Distribution::Latest, Lengths::Uniform(1..=100)));
    for workload in [a, b, c, d, e, f] {
        let layout = Layout { fields: 10, field_bytes_max: 100, is_fixed: true };
        assert_eq!((workload.records, workload.layout(), workload.writes_all_fields), (1000, layout, false));
        assert!(workload.ignored.is_empty());
    }
}

#[test]
fn missing_properties_have_the_defaults_of_ycsb_and_ignored_ones_are_named() {
    let text = "recordcount = 7\nworkload=site.ycsb.workloads.CoreWorkload\nredis.host=localhost\nlabel=\n\
                insertstart=0\ndataintegrity=False\nwriteallfields=TRUE\nreadallfields=false\nthreadcount=4\nhosts=a,b\n";
    let workload = parse(text).expect("it is right");
    assert_eq!((workload.records, workload.operations, workload.seconds), (7, None, None));
    assert_eq!((&workload.field_bytes, workload.writes_all_fields), (&Lengths::Uniform(100..=100), true));
    assert_eq!((workload.mix.read, workload.mix.update), (0.95, 0.05));
    assert_eq!((workload.distribution, workload.keys), (Distribution::Uniform, KeyOrder::Hashed));
    assert_eq!(workload.scan_records, Lengths::Uniform(1..=1000));
    assert_eq!(workload.ignored, ["redis.host", "label", "readallfields", "threadcount", "hosts"]);
}

#[test]
fn no_other_key_of_ycsb_is_taken_for_a_misspelt_one() {
    for key in [
        "table",
        "db",
        "readallfieldsbyname",
        "fieldnameprefix",
        "insertcount",
        "zeropadding",
        "threadcount",
        "measurementtype",
        "core_workload_insertion_retry_interval",
        "exporter",
        "exportfile",
        "label",
        "status",
        "columnfamily",
        "hosts",
        "port",
        "principal",
        "debug",
        "clientbuffering",
        "reportlatencyforeacherror",
        "latencytrackederrors",
    ] {
        let workload = parse(&format!("recordcount=1\n{key}=1\n"));
        assert_eq!(workload.map(|workload| workload.ignored), Ok(vec![key.to_owned()]));
    }
}

#[test]
fn limits_of_a_run_are_those_that_are_not_zero() {
    let limits = |rest| {
        let workload = parse(&format!("recordcount=1\n{rest}")).expect("it is right");
        (workload.operations, workload.seconds)
    };
    assert_eq!(limits("operationcount=0\nmaxexecutiontime=3"), (None, Some(3)));
    assert_eq!(limits("operationcount=5\nmaxexecutiontime=0"), (Some(5), None));
}

#[test]
fn each_mistake_is_shown_on_its_line() {
    assert_eq!(
        complaint("recordcount=many\noperationcont=5\nreadproportion=0.5\nrequestdistribution=zipf\n"),
        "\
error: `recordcount` cannot be \"many\"
 --> w:1:13
  |
1 | recordcount=many
  |             ^^^^
  = help: a whole number from 1 to 100000000

error: YCSB knows no \"operationcont\"
 --> w:2:1
  |
2 | operationcont=5
  | ^^^^^^^^^^^^^
  = help: did you mean `operationcount`?

error: the proportions add up to 0.55
 --> w:3:16
  |
3 | readproportion=0.5
  |                ^^^
  = help: they must add up to 1; what is not said is readproportion=0.95 and
          updateproportion=0.05, as in YCSB, and 0 for the others

error: `requestdistribution` cannot be \"zipf\"
 --> w:4:21
  |
4 | requestdistribution=zipf
  |                     ^^^^
  = help: did you mean zipfian?"
    );
}

#[test]
fn senseless_values_are_refused() {
    let good = "recordcount=10\noperationcount=10\n";
    for (line, message) in [
        ("readproportion=1.5", "`readproportion` cannot be \"1.5\""),
        ("readproportion=-0.1", "`readproportion` cannot be \"-0.1\""),
        ("readproportion=NaN", "`readproportion` cannot be \"NaN\""),
        ("readproportion=inf", "`readproportion` cannot be \"inf\""),
        ("fieldcount=0", "`fieldcount` cannot be \"0\""),
        ("fieldlength=99999999999999999999", "`fieldlength` cannot be \"99999999999999999999\""),
        ("fieldcount=3\nfieldlength=100000", "a record of 300000 bytes is too large"),
        ("recordcount=1", "`recordcount` is said twice"),
        ("maxscanlength=5\nminscanlength=6", "`minscanlength` cannot be \"6\""),
        ("fieldcount", "`fieldcount` cannot be \"\""),
        ("=5", "a line is `key=value`"),
        ("fieldlengths=11", "YCSB knows no \"fieldlengths\""),
        ("fieldlengthdistribution=normal", "`fieldlengthdistribution` cannot be \"normal\""),
        ("fieldlengthdistribution=histogram", "hist.txt: no such file"),
        ("fieldlengthdistribution=uniform\nminfieldlength=101", "`minfieldlength` cannot be \"101\""),
        ("exponential.percentile=100", "`exponential.percentile` cannot be \"100\""),
        ("workload=site.ycsb.workloads.TimeSeriesWorkload", "there is no workload class"),
    ] {
        let text = complaint(&format!("{good}{line}\n"));
        assert!(text.starts_with(&format!("error: {message}")), "{line}: {text}");
        assert_eq!(text.matches("error: ").count(), 1, "{line}: {text}");
    }
    assert!(complaint("").contains("`recordcount` is missing"));
}
