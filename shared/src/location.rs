//! The location of a base, a folder or a file, written as a path or a URL.

use percent_encoding::{percent_decode, percent_encode_byte};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

/// ASCII punctuation that needs no escaping in a URL, a shell or a path.
const PLAIN: &str = "/._-+=,@";

/// A location to read from or write to. It is displayed as its URL, which [`Location::parse`] can read back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A file or folder. Only an absolute path has a URL.
    Local(PathBuf),
    /// All keys with a given prefix in an object store.
    Store {
        /// The protocol.
        cloud: Cloud,
        /// What S3 and Google call a bucket, and Azure a container.
        place: String,
        /// Has no leading or trailing slash; empty for the whole place.
        prefix: String,
    },
    /// The memory of this process.
    Memory,
}

/// The protocol that an object store speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    /// Amazon's store, and the many others that speak its protocol.
    S3,
    /// Google Cloud Storage.
    Google,
    /// Azure Blob Storage.
    Azure,
}

impl Cloud {
    /// What its URLs begin with.
    pub fn scheme(self) -> &'static str {
        match self {
            Cloud::S3 => "s3",
            Cloud::Google => "gs",
            Cloud::Azure => "az",
        }
    }

    /// What the names of the environment variables for this store begin with.
    pub fn variable_prefix(self) -> &'static str {
        match self {
            Cloud::S3 => "AWS_",
            Cloud::Google => "GOOGLE_",
            Cloud::Azure => "AZURE_",
        }
    }

    /// The form of its URLs.
    pub fn form(self) -> &'static str {
        match self {
            Cloud::S3 => "s3://bucket/prefix",
            Cloud::Google => "gs://bucket/prefix",
            Cloud::Azure => "az://container/prefix",
        }
    }
}

impl Location {
    /// Parses a path or a URL. Errors quote only the scheme of a URL, because the rest may contain a password.
    ///
    /// - A path has the same meaning as in other programs. It is relative to `from`, and `~/` stands for `home`.
    /// - In a URL, `%20` stands for a space, and so on. All other characters stand for themselves. In a file
    ///   URL, that includes `#` and `?`, so that `file://$PWD/base` works in a folder called `C#`.
    /// - Text that a shell or another system would interpret differently is refused, for example `~user/x`, `$HOME/x`,
    ///   `C:\x` and `host:/x`. Prefixed with `./`, such text is an ordinary path.
    pub fn parse(text: &OsStr, from: &Path, home: Option<&Path>) -> Result<Location, String> {
        let bytes = text.as_bytes();
        let error = |what: &str| Err(what.to_string());
        if let [.., b'\n' | b'\r'] = bytes {
            return error(
                "it ends in a line break; remove the line break, or add a slash if it really is part of the name",
            );
        }
        if let Some((scheme, rest)) = url(bytes) {
            return match scheme.as_str() {
                "file" => local(rest),
                "s3" => store(Cloud::S3, rest),
                "gs" => store(Cloud::Google, rest),
                "az" => store(Cloud::Azure, rest),
                "memory" if rest == b"//" => Ok(Location::Memory),
                _ => Err(format!(
                    "{scheme}: is not supported; write a path, file:///folder, s3://bucket/prefix, \
                     gs://bucket/prefix or az://container/prefix (in WSL, drive C: is /mnt/c; if this is a relative \
                     path, put ./ before it)"
                )),
            };
        }
        let first = bytes.split(|byte| *byte == b'/').next().unwrap_or_default();
        match first {
            _ if bytes.is_empty() => error("it is empty; write a path"),
            b"~" => {
                let home = home.ok_or("the home folder is unknown; write the whole path instead of ~")?;
                Ok(Location::Local(
                    home.join(Path::new(text).strip_prefix("~").unwrap_or(home)),
                ))
            }
            [b'~' | b'$', ..] => error(
                "variables and ~user are not expanded here, only ~/ is; write the whole path, or put ./ before it if \
                 the name really begins with ~ or $",
            ),
            b"-" => error("write /dev/stdin or /dev/stdout, or ./- for a file of that name"),
            [b' ' | b'\t', ..] => error("it begins with a space; remove the space, or put ./ before it"),
            _ if first.contains(&b'\\') => {
                error("folders are separated by /, not by \\; put ./ before a name that contains \\")
            }
            _ => Ok(Location::Local(from.join(text))),
        }
    }
}

/// Splits a URL after its scheme, which is returned in lower case. `None` for a path.
fn url(text: &[u8]) -> Option<(String, &[u8])> {
    let (scheme, rest) = text.split_at(text.iter().position(|byte| *byte == b':')?);
    let rest = &rest[1..];
    let scheme = std::str::from_utf8(scheme).ok()?.to_ascii_lowercase();
    let plain = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    let known = ["file", "s3", "memory"].contains(&scheme.as_str());
    let is_url = known || rest.is_empty() || rest.starts_with(b"/");
    (is_url && !scheme.is_empty() && scheme.chars().all(plain)).then_some((scheme, rest))
}

fn local(rest: &[u8]) -> Result<Location, String> {
    let path = [&b"//localhost"[..], b"//"]
        .iter()
        .find_map(|host| rest.strip_prefix(*host));
    let path = path.unwrap_or(rest);
    // If the name of a folder really begins with `~` or `C:`, these characters are percent-encoded in its URL.
    match path {
        [b'~', ..] | [b'/', b'~', ..] => {
            return Err("~ does not mean the home folder in a URL; write ~/folder without `file:`".into());
        }
        [b'/', drive, b':', ..] if drive.is_ascii_alphabetic() => {
            return Err("there are no drives here; in WSL, drive C: is /mnt/c".into());
        }
        _ => {}
    }
    if !path.starts_with(b"/") {
        return Err(
            "a file URL needs an absolute path, as in file:///folder; for a relative path, leave out `file://`".into(),
        );
    }
    let name: Vec<u8> = percent_decode(path).collect();
    let slashes = |text: &[u8]| text.iter().filter(|byte| **byte == b'/').count();
    if name.contains(&0) || slashes(&name) != slashes(path) {
        return Err("the name of a file or folder cannot contain %00 or %2F".into());
    }
    Ok(Location::Local(OsString::from_vec(name).into()))
}

fn store(cloud: Cloud, rest: &[u8]) -> Result<Location, String> {
    let form = || format!("write {}", cloud.form());
    let text = std::str::from_utf8(rest)
        .ok()
        .and_then(|rest| rest.strip_prefix("//"));
    let text = text.ok_or_else(form)?;
    let (place, prefix) = text.split_once('/').unwrap_or((text, ""));
    if place.contains('@') || text.contains(['?', '#']) {
        return Err(format!(
            "credentials and options do not belong in the URL: {}, and put them in {}* environment variables",
            form(),
            cloud.variable_prefix()
        ));
    }
    let prefix = percent_decode(prefix.as_bytes())
        .decode_utf8()
        .map_err(|_| form())?;
    let parts: Vec<&str> = prefix.split('/').filter(|part| !part.is_empty()).collect();
    let plain = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    let is_place = !place.is_empty() && place.chars().all(plain);
    if !is_place
        || parts
            .iter()
            .any(|part| [".", ".."].contains(part) || part.contains(char::is_control))
    {
        return Err(form());
    }
    Ok(Location::Store {
        cloud,
        place: place.into(),
        prefix: parts.join("/"),
    })
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Local(path) => {
                formatter.write_str("file://")?;
                // Drops trailing slashes, repeated slashes and `.` components.
                let path: PathBuf = path.components().collect();
                encode(path.as_os_str().as_bytes(), formatter)
            }
            Location::Store { cloud, place, prefix } => {
                write!(formatter, "{}://{place}", cloud.scheme())?;
                if !prefix.is_empty() {
                    formatter.write_str("/")?;
                }
                encode(prefix.as_bytes(), formatter)
            }
            Location::Memory => formatter.write_str("memory://"),
        }
    }
}

/// Letters and digits in any script and the punctuation in [`PLAIN`] stay readable. Everything else is encoded, so that
/// the URL can be pasted into a shell.
fn encode(text: &[u8], formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_alphanumeric() || PLAIN.contains(c) {
                write!(formatter, "{c}")?;
            } else {
                escape(c.encode_utf8(&mut [0; 4]).as_bytes(), formatter)?;
            }
        }
        escape(chunk.invalid(), formatter)?;
    }
    Ok(())
}

fn escape(bytes: &[u8], formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
    bytes
        .iter()
        .try_for_each(|byte| formatter.write_str(percent_encode_byte(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn parse(text: &str) -> Result<Location, String> {
        Location::parse(text.as_ref(), "/work".as_ref(), Some("/home/me".as_ref()))
    }

    #[test]
    fn a_path_and_its_url_are_one_location() {
        for (text, url) in [
            ("base", "file:///work/base"),
            ("./base//", "file:///work/base"),
            ("/a/./b/", "file:///a/b"),
            ("/", "file:///"),
            ("~", "file:///home/me"),
            ("~//d", "file:///home/me/d"),
            ("./~/d", "file:///work/%7E/d"),
            ("./~bob", "file:///work/%7Ebob"),
            ("./host:/x", "file:///work/host%3A/x"),
            ("2024:01/x", "file:///work/2024%3A01/x"),
            ("/job #1/50%20off?/R&D", "file:///job%20%231/50%2520off%3F/R%26D"),
            ("/Bücher/写真", "file:///Bücher/写真"),
            ("/e\u{301}", "file:///e%CC%81"),
            ("file:///C# work/base", "file:///C%23%20work/base"),
            ("file:///B%C3%BCcher/a%20b/", "file:///Bücher/a%20b"),
            ("file:///100%/%zz", "file:///100%25/%25zz"),
            ("file:/data", "file:///data"),
            ("FILE://localhost/data", "file:///data"),
            ("s3://place", "s3://place"),
            ("S3://place/some//prefix/", "s3://place/some/prefix"),
            ("s3://place/a b%23", "s3://place/a%20b%23"),
            ("GS://place/a b/", "gs://place/a%20b"),
            ("az://place//a", "az://place/a"),
            ("gs:1/x", "file:///work/gs%3A1/x"),
            ("memory://", "memory://"),
        ] {
            let location = parse(text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
            assert_eq!(location.to_string(), url, "{text:?}");
        }
    }

    #[test]
    fn what_may_mean_something_else_is_refused_with_what_to_write() {
        for (text, help) in [
            ("", "write a path"),
            ("/data\r", "line break"),
            ("file:///data\n", "line break"),
            ("~bob/d", "put ./ before"),
            ("$HOME/d", "write the whole path"),
            ("${DATA}/d", "write the whole path"),
            (" /data", "begins with a space"),
            ("-", "/dev/stdout"),
            (r"C:\data", "separated by /"),
            (r"..\data", "separated by /"),
            ("C:/data", "/mnt/c"),
            ("file:///C:/data", "/mnt/c"),
            ("host:/data", "host: is not supported"),
            ("http://host/x", "http: is not supported"),
            ("s3:", "s3://bucket/prefix"),
            ("s3:bucket/x", "s3://bucket/prefix"),
            ("s3:///x", "s3://bucket/prefix"),
            ("s3://bucket/../x", "s3://bucket/prefix"),
            ("s3://a b/x", "s3://bucket/prefix"),
            ("gs:/bucket", "gs://bucket/prefix"),
            ("az://place@account.blob.core.windows.net/x", "AZURE_*"),
            ("abfss://place/x", "az://container/prefix"),
            ("file:", "file:///folder"),
            ("file://", "file:///folder"),
            ("file:data", "file:///folder"),
            ("file://host/data", "file:///folder"),
            ("file://~/data", "write ~/folder"),
            ("file:///~/data", "write ~/folder"),
            ("file:///a%2Fb", "%2F"),
            ("memory://x", "not supported"),
        ] {
            let error = parse(text).expect_err(text);
            assert!(error.contains(help), "{text:?}: {error}");
        }
        for text in [
            "s3://key:hush@place/x",
            "s3://place/x?secret=hush",
            "s3://place/a#hush",
            "http://user:hush@host/x?y=hush",
            "s3://key:hush@",
            "az://place/x?sig=hush",
        ] {
            assert!(!parse(text).expect_err(text).contains("hush"));
        }
    }

    proptest! {
        #[test]
        fn every_folder_is_found_again_by_its_url(bytes in prop::collection::vec(1u8.., 0..60)) {
            let folder = Path::new("/").join(OsStr::from_bytes(&bytes));
            let location = Location::Local(folder);
            let url = location.to_string();
            prop_assert!(!url.contains([' ', '#', '?', '\'', '"', '$', '&', ';', '\n']), "{url}");
            prop_assert_eq!(parse(&url), Ok(location));
        }
    }
}
