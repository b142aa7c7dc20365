//! The domain below which each service has its host name.

use std::str::FromStr;

use url::Url;

/// A host name has 253 characters, and its first label up to 63.
const NAME_BYTES_MAX: usize = 253 - 64;

/// With the scheme and the port at which browsers reach the gateways.
#[derive(Clone, Debug)]
pub struct Domain(Url);

impl Domain {
    pub(crate) fn name(&self) -> &str {
        self.0.domain().expect("it was checked")
    }

    pub(crate) fn url_of(&self, label: &str) -> String {
        format!("{}://{label}.{}", self.0.scheme(), self.0.authority())
    }

    /// Whether the value of a header `Host` is this domain, or a name below it.
    pub(crate) fn covers(&self, host: &str) -> bool {
        let name = host.split(':').next().unwrap_or_default().trim_end_matches('.').to_ascii_lowercase();
        // A trial on one machine has no other name.
        name != "localhost" && is_within(&name, self.name())
    }
}

impl FromStr for Domain {
    type Err = &'static str;

    fn from_str(typed: &str) -> Result<Domain, Self::Err> {
        let form = "a domain is a name such as apps.example.org, with a port unless that is 443";
        let (scheme, rest) = typed.trim().split_once("://").unwrap_or(("https", typed.trim()));
        let rest = rest.trim_start_matches(['*', '.']).trim_end_matches(['/', '.']);
        let url = Url::parse(&format!("{scheme}://{rest}")).map_err(|_| form)?;
        let is_label =
            |it: &str| !it.is_empty() && it.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        let name = url.domain().filter(|name| name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label));
        match (url.scheme(), name.filter(|_| !rest.contains(['/', '?', '#', '@'])).ok_or(form)?) {
            ("https", _) => Ok(Domain(url)),
            ("http", name) if is_within(name, "localhost") => Ok(Domain(url)),
            _ => Err("services are served by https, or for a trial at http://localhost:PORT"),
        }
    }
}

fn is_within(name: &str, domain: &str) -> bool {
    name.strip_suffix(domain).is_some_and(|labels| labels.is_empty() || labels.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_is_read_as_people_type_it() {
        for (typed, url) in [
            (" *.Apps.Example.org. ", "https://shop-1.apps.example.org"),
            ("HTTPS://apps.example.org:443/", "https://shop-1.apps.example.org"),
            ("apps.example.org:8443", "https://shop-1.apps.example.org:8443"),
            ("http://localhost:81", "http://shop-1.localhost:81"),
        ] {
            assert_eq!(typed.parse::<Domain>().unwrap().url_of("shop-1"), url);
        }
        for typed in ["", "192.0.2.1", "[::1]", "a.test/b", "ann@a.test", "a..test", "http://notlocalhost"] {
            assert!(typed.parse::<Domain>().is_err(), "{typed}");
        }
    }

    #[test]
    fn it_covers_only_the_names_below_it() {
        let domain: Domain = "apps.test".parse().unwrap();
        let hosts = ["apps.test", "Cloud.Apps.test.:443", "myapps.test", "test"];
        assert_eq!(hosts.map(|host| domain.covers(host)), [true, true, false, false]);
    }
}
