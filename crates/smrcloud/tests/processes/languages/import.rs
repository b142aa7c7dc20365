//! `smrcloud import` into a Python program.

use std::fs::{self, File};

use super::sdk::PYTHON;
use super::service::{Service, call, text};
use crate::processes::deployed::PAXOS;

const WARD: &str = include_str!("../../../../../drill/records/imports_ward.py");

const SHEET: &str = "Ward 3\r\n\r\nKey;Name;Born;Insurance;Weight\r\n\
                     007;=Änne;04.03.1980;0012;61,5\r\nb;\" Bo; \"\"B\"\"\n\";25.12.1975;13;\r\n";

const VISITS: u64 = 600;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn rows_are_checked_first_return_from_an_export_and_run_once_through_kills() {
    let service =
        Service::described(PAXOS, &format!("command = [{:?}, 'ward.py']", PYTHON.built("venv/bin/python")));
    service.write("ward.py", WARD);
    service.up_again();
    fill_table(&service).await;
    run_commands(&service).await;
    assert_eq!(service.succeeds("import kv --list").trim(), "no import is open");
    service.agrees().await;
}

async fn fill_table(service: &Service) {
    service.write("bad.csv", &format!("{SHEET}007;C;1.1.2000;14;\nd;D;1.1.2000;13;\ne;E;1.1.2000;15;-1\n"));
    let said = fails(service, "import kv bad.csv --table patients --no-counter");
    for part in
        ["line 7: another row has the same key (line 4)", "values (line 5)", "line 9: ", "greater than 0"]
    {
        assert!(said.contains(part), "{said}");
    }
    assert_eq!(service.call("insured 0012").await, "[]");

    service.write("ward.csv", SHEET);
    assert!(fails(service, "import kv ward.csv --table patients").contains("--counter visits"));
    service.succeeds("import kv ward.csv --table patients --no-counter");
    let row = r#"[{"born":"1980-03-04","insurance":"0012","name":"=Änne","ward":"A","weight":61.5}]"#;
    assert_eq!(service.call("insured 0012").await, row);
    assert!(service.succeeds("import kv ward.csv --table patients").contains("nothing has changed"));

    let export = |format: &str, file: &str| {
        service.succeeds(&format!("export kv --table patients --format {format} --output {file}"));
        fs::read_to_string(service.path(file)).expect("the system allows it")
    };
    let before = export("jsonl", "out.jsonl");
    export("csv", "out.csv");
    assert!(fails(service, "import kv out.csv --table patients").contains("--replace"));
    for file in ["out.csv", "out.jsonl"] {
        service.succeeds(&format!("import kv {file} --table patients --replace --no-counter"));
        assert_eq!(export("jsonl", &format!("{file}.jsonl")), before);
    }

    let append = "import kv more.csv --table patients --append";
    service.write("more.csv", "key,name,born,insurance\nc,C,2000-01-01,14\nd,D,2000-01-01,13\n");
    assert!(fails(service, append).contains("line 3: index"));
    service.write("more.csv", "key,name,born,insurance\nc,C,2000-01-01,14\n");
    service.succeeds(append);
    assert_eq!(export("jsonl", "more.jsonl").lines().count(), 3);
}

async fn run_commands(service: &Service) {
    let line = "import kv visits.jsonl --via visit";
    let visit = |number: String| format!("{{\"number\":{number},\"day\":\"2024-01-31\"}}\n");
    let numbers = ["0".into(), "-1".into()].into_iter().chain((1..=VISITS).map(|it| it.to_string()));
    let visits = String::from_iter(numbers.map(visit));
    service.write("visits.jsonl", &format!("{visits}{{\"number\":0,\"day\":\"soon\"}}"));
    assert!(fails(service, line).contains(&format!("line {}: `day`", VISITS + 3)));
    assert_eq!(service.call("count").await, "0");

    service.write("visits.jsonl", &visits);
    // A run that cannot print its report stops just before its end.
    let start = || {
        command(service, line)
            .stdout(File::create("/dev/full").expect("the system allows it"))
            .spawn()
            .expect("the system allows it")
    };
    let (mut killed, client) = (start(), service.client());
    while call(&client, "count").await == "0" && killed.try_wait().expect("the system allows it").is_none() {}
    killed.kill().expect("the system allows it");
    killed.wait().expect("the system allows it");
    assert!(!start().wait().expect("the system allows it").success());
    let said = fails(service, line);
    for part in
        ["line 1: 0 is not the next", "it raised ValueError", "600 rows through `visit`, and refused 2"]
    {
        assert!(said.contains(part), "{said}");
    }
    assert!(fails(service, line).contains("nothing has changed"));
    assert_eq!(service.call("count").await, VISITS.to_string());

    let next = visit((VISITS + 1).to_string());
    service.write("corrected.jsonl", &visits.replacen(&visit("0".into()), &next, 1));
    let corrected = "import kv corrected.jsonl --via visit";
    assert!(fails(service, corrected).contains("has run the row in line 3"));
    assert_eq!(service.call("count").await, VISITS.to_string());
    service.write("corrected.jsonl", &visit("333".into()));
    assert!(fails(service, corrected).contains("has run the row in line 1"));
    service.write("corrected.jsonl", &next);
    service.succeeds(corrected);
    service.write("corrected.jsonl", &(next + &visit((VISITS + 2).to_string())));
    assert!(fails(service, corrected).contains("has run the row in line 1"));
    assert!(
        fails(service, &format!("{corrected} --run-twice")).contains("1 row through `visit`, and refused 1")
    );
}

fn command(service: &Service, line: &str) -> std::process::Command {
    let mut command = service.command(&Vec::from_iter(line.split(' ')));
    command.current_dir(service.path(""));
    command
}

fn fails(service: &Service, line: &str) -> String {
    let output = command(service, line).output().expect("the program runs");
    assert_eq!(output.status.code(), Some(1), "{line}: {}", text(&output));
    text(&output)
}
