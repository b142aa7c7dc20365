//! Decides what an installer may fetch: the page of a package, and the files to which such a page links.
//!
//! The pages are those of PEP 503, and npm's "Package Metadata". Each link in them becomes `/-/NUMBER/FILE`,
//! so an installer neither learns nor chooses an address.

use percent_encoding::percent_decode_str;
use serde_json::Value;
use smr_pack::installation::{INDEX_URL, Installer, SDK};
use url::Url;

pub(super) struct Links {
    installer: Installer,
    files: Vec<Url>,
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Wanted {
    /// Its path below the index.
    Page(String),
    File(Url),
}

impl Links {
    pub(super) fn new(installer: Installer) -> Links {
        Links { installer, files: Vec::new() }
    }

    pub(super) fn wanted(&self, path: &str) -> Option<Wanted> {
        if let Some(file) = path.strip_prefix("/-/") {
            return self.file(file).map(Wanted::File);
        }
        let page = path.strip_prefix('/')?;
        let is_package = match (self.installer, page.strip_prefix('@')) {
            (Installer::Pip, _) => page.strip_suffix('/').is_some_and(|name| is_name(name) && name != SDK),
            (Installer::Npm, None) => is_name(page) && page != SDK,
            (Installer::Npm, Some(scoped)) => scoped.to_ascii_lowercase().splitn(2, "%2f").all(is_name),
        };
        is_package.then(|| Wanted::Page(page.to_owned()))
    }

    fn file(&self, path: &str) -> Option<Url> {
        let (number, name) = path.split_once('/')?;
        let mut url = self.files.get(number.parse::<usize>().ok()?)?.clone();
        // Despite --only-binary, pip builds a source archive that a dependency names by its URL.
        let is_built = self.installer == Installer::Npm || file_name(&url).ends_with(".whl");
        let [asked, known] =
            [name, file_name(&url)].map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned());
        match asked.strip_prefix(&known)? {
            "" => {}
            // PEP 658.
            ".metadata" => url.set_path(&format!("{}.metadata", url.path())),
            _ => return None,
        }
        is_built.then_some(url)
    }

    /// The page that came from `base`, with links to the relay. `None` if it is damaged.
    pub(super) fn rewrite(&mut self, page: &str, base: &Url) -> Option<String> {
        match self.installer {
            Installer::Pip => self.rewrite_html(page, base),
            Installer::Npm => self.rewrite_json(page, base),
        }
    }

    fn rewrite_html(&mut self, mut rest: &str, base: &Url) -> Option<String> {
        let mut page = String::new();
        while let Some((before, value)) = rest.split_once("href=") {
            let (link, after) = match value.chars().next()? {
                quote @ ('"' | '\'') => value[1..].split_once(quote)?,
                _ => value.split_at(value.find([' ', '\n', '>'])?),
            };
            let link = link.replace("&#43;", "+").replace("&amp;", "&");
            page.extend([before, "href=\"", &self.add(&link, base).unwrap_or_default(), "\""]);
            rest = after;
        }
        Some(page + rest)
    }

    fn rewrite_json(&mut self, page: &str, base: &Url) -> Option<String> {
        let mut page: Value = serde_json::from_str(page).ok()?;
        let versions = page.get_mut("versions").and_then(Value::as_object_mut).into_iter().flatten();
        for link in versions.filter_map(|(_, version)| version.pointer_mut("/dist/tarball")) {
            *link = link.as_str().and_then(|link| self.add(link, base)).into();
        }
        Some(page.to_string())
    }

    fn add(&mut self, link: &str, base: &Url) -> Option<String> {
        let mut url = base.join(link).ok()?;
        let hash = url.fragment().map(|hash| format!("#{hash}")).unwrap_or_default();
        let link = format!("{INDEX_URL}/-/{}/{}{hash}", self.files.len(), file_name(&url));
        url.set_fragment(None);
        self.files.push(url);
        Some(link)
    }
}

pub(super) fn file_name(url: &Url) -> &str {
    url.path().rsplit('/').next().unwrap_or_default()
}

fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c != '.')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Url {
        text.parse().unwrap()
    }

    #[test]
    fn pip_gets_the_wheels_that_a_page_names_and_none_of_their_addresses() {
        let mut links = Links::new(Installer::Pip);
        let page = "<a href='../a%2B1.whl?key=1&amp;b#sha256=0' data-yanked><a href=//b.invalid/a.tar.gz>";
        assert_eq!(
            links.rewrite(page, &url("https://a.invalid/simple/a/")).unwrap().replace(INDEX_URL, ""),
            r#"<a href="/-/0/a%2B1.whl#sha256=0" data-yanked><a href="/-/1/a.tar.gz">"#
        );
        for (asked, file) in [("a+1.whl", "a%2B1.whl"), ("a%2B1.whl.metadata", "a%2B1.whl.metadata")] {
            let url = url(&format!("https://a.invalid/simple/{file}?key=1&b"));
            assert_eq!(links.wanted(&format!("/-/0/{asked}")), Some(Wanted::File(url)));
        }
        for path in
            ["/-/0/a.zip", "/-/1/a.tar.gz", "/-/2/a.whl", "/", "//", "/../", "/a/b/", "/a?b/", "/smrcloud/"]
        {
            assert_eq!(links.wanted(path), None, "{path}");
        }
    }

    #[test]
    fn npm_gets_the_pages_of_packages_and_no_other_route_of_a_registry() {
        let links = Links::new(Installer::Npm);
        assert_eq!(links.wanted("/@a%2fb.js"), Some(Wanted::Page("@a%2fb.js".to_owned())));
        for path in ["/-/whoami", "/-/npm/v1/tokens", "/@a%2f..", "/@a%2fb%2fc", "/%2e%2e", "/smrcloud"] {
            assert_eq!(links.wanted(path), None, "{path}");
        }
    }
}
