use crate::description::{Description, DescriptionError};
use crate::place::{Host, Place, PlaceKind};

const GOOD: &str =
    "name = \"kv\"\napplication.builtin = \"kv\"\nwish = { faults = 1, against = \"crash\" }\n";

fn read(places: &str) -> Result<Vec<Place>, DescriptionError> {
    Description::parse(&format!("{GOOD}{places}"), "kv.toml", &["kv"]).map(|description| description.places)
}

fn complaint(places: &str) -> String {
    read(places).expect_err(places).to_string().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_place_has_its_own_zone_and_the_address_of_its_machine_unless_the_description_differs() {
    let places = "[[place]]\nname = \"Berlin-1\"\ndocker = \"ssh://ops@db1.example.org\"\n\
                  [[place]]\nname = \"b\"\nzone = \"berlin\"\nssh = \"ops@[2001:db8::1]:22\"\n\
                  address = \"db2\"\n\
                  ports = \"7000-7099\"\ncores = 2\nmemory = \"2 GiB\"\nreplicas = 1\n";
    let places = read(places).expect("it is right");
    let shown: Vec<String> = places.iter().map(|place| format!("{} {}", place.zone, place.address)).collect();
    assert_eq!(shown, ["berlin-1 db1.example.org", "berlin db2"]);
    assert_eq!((places[0].cores, places[0].memory_bytes, places[0].room()), (None, None, usize::MAX));
    assert_eq!(
        (places[1].cores, places[1].memory_bytes, places[1].room()),
        ("2".parse().ok(), Some(2 << 30), 1)
    );
}

#[test]
fn places_on_this_machine_need_an_address_only_if_there_are_others() {
    let here = "[[place]]\nname = \"a\"\n[[place]]\nname = \"b\"\ndocker = \"unix:///run/docker.sock\"\n";
    let local = read(here).expect("it is right");
    assert!(local.iter().all(|place| place.address == Host::LOOPBACK));
    assert_eq!(local[0].kind, PlaceKind::Here);
    let far = "[[place]]\nname = \"c\"\nssh = \"ops@db1\"\n";
    let text = complaint(&format!("{here}{far}"));
    assert!(text.contains("other places cannot reach \"a\" at 127.0.0.1"), "{text}");
    assert!(text.contains("other places cannot reach \"b\"") && text.contains("say address = "), "{text}");
    let reachable = "[[place]]\nname = \"c\"\naddress = \"db0\"\n";
    assert!(complaint(&format!("{here}{reachable}")).contains("other places cannot reach \"a\""));
    let near = "[[place]]\nname = \"a\"\naddress = \"db0\"\n";
    assert_eq!(read(&format!("{near}{far}")).expect("it is right").len(), 2);
}

#[test]
fn a_wrong_place_is_refused_with_a_right_one() {
    for (place, message, help) in [
        ("zone = \"a\"", "[[place]] does not say `name`", "name = \"berlin-1\""),
        ("name = \"a b\"", "`name` cannot be \"a b\"", "letters, digits and `-`"),
        ("Name = \"a\"", "[[place]] has no `Name`", "did you mean `name`?"),
        ("name = \"a\"\nssh = \"b\"\ndocker = \"ssh://b\"", "both `docker` and `ssh`", "leave one out"),
        ("name = \"a\"\ndocker = \"ops@b\"", "`docker` cannot be \"ops@b\"", "or ssh://user@host"),
        ("name = \"a\"\nssh = \"-oops@b\"", "`ssh` cannot be \"-oops@b\"", "a user's name"),
        ("name = \"a\"\naddress = \"b:7000\"", "`address` cannot be \"b:7000\"", "a host is a name"),
        ("name = \"a\"\nports = \"9-8\"", "`ports` cannot be \"9-8\"", "\"7000-7099\""),
        ("name = \"a\"\ncores = 0", "`cores` cannot be \"0\"", "say 0.1 to 1024"),
        ("name = \"a\"\ncores = 0.01", "`cores` cannot be \"0.01\"", "say 0.1 to 1024"),
        ("name = \"a\"\ncores = \"1-8\"", "`cores` cannot be \"1-8\"", "as in \"2-8\""),
        ("name = \"a\"\nmemory = \"2 h\"", "`memory` cannot be \"2 h\"", "\"2 GiB\""),
        ("name = \"a\"\nmemory = \"2 MiB\"", "`memory` cannot be \"2 MiB\"", "at least 64 MiB"),
        ("name = \"a\"\nmemory = \"99999999999 GiB\"", "`memory` cannot be", "\"2 GiB\""),
        ("name = \"a\"\n[[place]]\nname = \"A\"", "there are two places \"a\"", "a name of its own"),
    ] {
        let text = complaint(&format!("[[place]]\n{place}\n"));
        assert!(text.contains(message) && text.contains(help), "{text}");
    }
    for (places, help) in [
        ("[place]\nname = \"a\"", "write a line `[[place]]`"),
        ("[[Place]]\nname = \"a\"", "did you mean `place`?"),
        ("[[places]]\nname = \"a\"", "did you mean `place`?"),
        ("[access]\nclients = \"all\"\nports = \"1-2\"", "`ports` stands below [[place]]"),
    ] {
        let text = complaint(places);
        assert!(text.contains(help), "{text}");
    }
}

#[test]
fn an_error_points_into_its_own_place() {
    let lines = |places: &str| {
        let problems = read(places).expect_err(places).problems;
        problems.iter().map(|problem| problem.line).collect::<Vec<_>>()
    };
    assert_eq!(lines("[[place]]\nnmae = \"a\"\n\n[[place]]\ncores = 2\n"), [5, 7]);
    // Without its misspelt `ssh`, the second place would lack an address.
    let misspelt = "[[place]]\nname = \"a\"\nssh = \"db1\"\n[[place]]\nname = \"b\"\nSSH = \"db2\"\n";
    assert_eq!(lines(misspelt), [9]);
}

#[test]
fn memory_is_read_in_the_usual_units() {
    let memory =
        |value: &str| read(&format!("[[place]]\nname = 'a'\nmemory = {value}")).expect(value)[0].memory_bytes;
    for (text, bytes) in
        [("2 GiB", 2 << 30), ("1536mib", 1536 << 20), ("2 GB", 2_000_000_000), ("1 TiB", 1 << 40)]
    {
        assert_eq!(memory(&format!("{text:?}")), Some(bytes), "{text}");
    }
    assert_eq!((memory("'512m'"), memory("67_108_864")), (Some(512 << 20), Some(64 << 20)));
}

#[test]
fn lines_may_end_as_on_any_system() {
    let example = include_str!("../../../../../../examples/places.toml");
    let parse = |text: &str| Description::parse(text, "places.toml", &["kv"]).expect("it is right").places;
    assert_eq!(parse(&example.replace('\n', "\r\n")), parse(example));
    assert_eq!(parse(&format!("\u{feff}{example}")), parse(example));
    assert_eq!(parse(example).len(), 5);
}

#[test]
fn only_a_docker_place_has_an_image() {
    let place = |kind: &str, image: &str| format!("[[place]]\nname = 'a'\n{kind}\nimage = {image}\n");
    let docker = "docker = 'unix:///engine'";
    assert_eq!(read(&place(docker, "'node:24'")).expect("it is right")[0].image.as_deref(), Some("node:24"));
    assert!(complaint(&place(docker, "'node 24'")).contains("cannot be the name of an image"));
    assert!(complaint(&place(docker, "24")).contains("`image`"));
    for kind in ["", "ssh = 'user@host'"] {
        assert!(complaint(&place(kind, "'node'")).contains("at a place without `docker`"));
    }
}
