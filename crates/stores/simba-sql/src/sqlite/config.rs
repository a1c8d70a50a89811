//! The configuration of a store.

use std::{
    ffi::OsString,
    os::unix::ffi::{OsStrExt, OsStringExt},
    path::{Path, PathBuf, absolute},
};

use simba_backend::{Namespace, hidden_in, is_quote, trim_url};

use super::clock::StoreClock;

/// The configuration of an `SQLite` store.
///
/// ```
/// use simba_sql::sqlite::SqliteConfig;
///
/// let config = SqliteConfig::new("/var/lib/app/simba.db").namespace("staging".parse()?);
/// assert_eq!(SqliteConfig::from_url("sqlite:/var/lib/app/simba.db")?.path(), config.path());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to SqliteBackend::new"]
pub struct SqliteConfig {
    path: PathBuf,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) create: bool,
    pub(crate) clock: Option<StoreClock>,
    pub(crate) max_pages: Option<u32>,
    pub(crate) sharing: Sharing,
}

/// When the store shares its file with an application.
///
/// A process with a second copy of `SQLite`, such as a Python interpreter, corrupts a file that both copies
/// open. There, choose one of the restrictions for every store of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sharing {
    /// The file may hold other tables, and this process may open it through [`rusqlite`].
    #[default]
    Always,
    /// The file may hold other tables. The store refuses it if it notices that this process has opened it in
    /// another way.
    OtherProcesses,
    /// The store also refuses a file that holds other tables, before it writes to it.
    Never,
}

impl SqliteConfig {
    /// The file at `path`. The first session creates the file and its tables. Several processes may do so at
    /// once.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        let sharing = Sharing::default();
        Self { path: path.into(), namespace: None, create: true, clock: None, max_pages: None, sharing }
    }

    /// Parses `sqlite:PATH`. It also accepts `sqlite://` before an absolute path, as other tools write it.
    /// `%XX` stands for a byte of the path, such as `%20` for a space. Whitespace, quotes and invisible
    /// characters around the URL are ignored.
    ///
    /// # Errors
    /// [`UrlError`] quotes the URL and says what is wrong with it.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let refuse = |fault| UrlError::new(url, fault);
        let path = read_path(trim_url(url)).map_err(|fault| {
            refuse(format!("{fault}; write sqlite:/absolute/path.db or sqlite:relative.db"))
        })?;
        Ok(Self::new(path))
    }

    /// The URL that [`from_url`](Self::from_url) reads as this path.
    ///
    /// ```
    /// use simba_sql::sqlite::SqliteConfig;
    ///
    /// assert_eq!(SqliteConfig::new("/srv/50%25 off.db").url(), "sqlite:/srv/50%2525%20off.db");
    /// ```
    #[must_use]
    pub fn url(&self) -> String {
        let mut url = "sqlite:".to_owned();
        for chunk in self.path.as_os_str().as_bytes().utf8_chunks() {
            for c in chunk.valid().chars() {
                let mut bytes = [0; 4];
                let text = &*c.encode_utf8(&mut bytes);
                let is_home = c == '~' && url.ends_with(':');
                if is_home || matches!(c, '%' | '?' | '#' | ' ') || is_quote(c) || hidden_in(text).is_some() {
                    escape(text.as_bytes(), &mut url);
                } else {
                    url.push(c);
                }
            }
            escape(chunk.invalid(), &mut url);
        }
        url
    }

    simba_connect::config_setters!(namespace, create);

    /// Sets when the store shares its file with an application. By default it always does.
    pub const fn sharing(mut self, sharing: Sharing) -> Self {
        self.sharing = sharing;
        self
    }

    /// Measures leases with another clock than the kernel's, for tests. All processes that use the file need
    /// the same clock.
    pub fn clock(mut self, clock: StoreClock) -> Self {
        self.clock = Some(clock);
        self
    }

    /// Limits the file to this many pages of 4 KiB. Calls that need more fail as on a full disk.
    pub const fn max_pages(mut self, pages: u32) -> Self {
        self.max_pages = Some(pages);
        self
    }

    /// With an absolute path, so that the process may change its working directory.
    pub(crate) fn anchored(mut self) -> Self {
        // If the working directory is gone, the first call reports it.
        if let Ok(path) = absolute(&self.path) {
            self.path = path;
        }
        self
    }

    /// With the full name of the file instead of the path. A deployment may switch a link in the path, such
    /// as `current`, while the store is in use. So each connection resolves the path again, and closes once
    /// the path leads to another file.
    pub(crate) fn followed(&self) -> Self {
        Self { path: self.leads_to(), ..self.clone() }
    }

    /// The full name of the file to which the path leads now.
    pub(crate) fn leads_to(&self) -> PathBuf {
        let full = self.path.canonicalize().or_else(|error| {
            // A file that does not exist yet has no full name, but its directory has. 40 links are the
            // kernel's limit.
            let mut path = self.path.clone();
            for _ in 0..40 {
                let Ok(to) = path.read_link() else { break };
                path = path.parent().unwrap_or(Path::new("")).join(to);
            }
            let name = path.file_name().ok_or(error)?;
            let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
            let directory = directory.unwrap_or(Path::new("."));
            Ok::<_, std::io::Error>(directory.canonicalize().or_else(|_| absolute(directory))?.join(name))
        });
        full.unwrap_or_else(|_| self.path.clone())
    }

    /// The file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Reads the path in a URL.
fn read_path(url: &str) -> Result<PathBuf, String> {
    let rest = url.strip_prefix("sqlite:").ok_or("it must begin with sqlite:")?;
    if let Some(hidden) = hidden_in(rest) {
        return Err(format!("it has {hidden}"));
    }

    let path = match rest.strip_prefix("//") {
        Some(path) if path.starts_with('/') => path,
        Some(_) => return Err("a file URL has no host, so use one slash or three".to_owned()),
        None => rest,
    };

    let fault = if path.is_empty() {
        "the path is missing"
    } else if path == ":memory:" {
        "processes cannot share an in-memory database"
    } else if path.contains(['?', '#']) {
        "it must have no parameters after ? or #"
    } else if path.trim() != path
        || path.split('/').any(|part| part.starts_with(is_quote) || part.ends_with(is_quote))
    {
        "the path has a quote or whitespace, possibly from copy and paste; remove it, or percent-encode it as %XX"
    } else if path.starts_with('~') && path.contains('/') {
        "~ is a different directory for each user; use the absolute path, or ./~ for a directory of that name"
    } else {
        let path = decode(path);
        if !path.as_os_str().as_bytes().contains(&0) {
            return Ok(path);
        }
        "the path has a NUL character"
    };
    Err(fault.to_owned())
}

/// Replaces each `%XX` by its byte. Other percent signs stay.
fn decode(text: &str) -> PathBuf {
    OsString::from_vec(percent_encoding::percent_decode_str(text).collect()).into()
}

fn escape(bytes: &[u8], url: &mut String) {
    url.extend(bytes.iter().copied().map(percent_encoding::percent_encode_byte));
}

/// Why a string is not the URL of an `SQLite` file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use {given:?} as the URL of an SQLite file: {fault}")]
pub struct UrlError {
    given: String,
    fault: String,
}

impl UrlError {
    fn new(url: &str, fault: String) -> Self {
        // The URL of a server may have a password before an @ or after a question mark.
        let given = match url.split_once(['?', '#']) {
            _ if url.contains("://") && url.contains('@') => "sqlite://..".to_owned(),
            Some((path, _)) => format!("{path}?.."),
            None => url.to_owned(),
        };
        Self { given, fault }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        for (url, path) in [
            ("sqlite:/a/b.db", "/a/b.db"),
            ("sqlite:b.db", "b.db"),
            ("sqlite:///a/b.db", "/a/b.db"),
            ("sqlite:/with space.db", "/with space.db"),
            ("sqlite:/with%20space.db", "/with space.db"),
            ("\u{feff}\"sqlite:/a/b.db\"\r\n", "/a/b.db"),
            ("sqlite:/a/it's 100%.db", "/a/it's 100%.db"),
            ("sqlite:./~/b.db", "./~/b.db"),
        ] {
            assert_eq!(SqliteConfig::from_url(url).unwrap().path(), Path::new(path), "{url}");
        }
        for url in [
            "sqlite:",
            "sqlite://host/x",
            "sqlite:a?mode=ro",
            "sqlite::memory:",
            "postgres:x",
            "",
            "sqlite:a\0b",
            "sqlite:a%00b",
            "sqlite:/a/b\u{200b}.db",
            "sqlite:\"/a/b.db\"",
            "sqlite: /a/b.db",
            "sqlite:~/b.db",
        ] {
            let error = SqliteConfig::from_url(url).unwrap_err().to_string();
            assert!(error.contains("write sqlite:/absolute/path.db"), "{error}");
        }
    }

    #[test]
    fn a_path_comes_back_from_its_url() {
        for path in ["/a/b.db", "/a b/ö%20?#'\".db ", "x\n\u{200b}", "~x.db", "~/x.db"] {
            let url = SqliteConfig::new(path).url();
            assert_eq!(SqliteConfig::from_url(&url).unwrap().path(), Path::new(path), "{url}");
        }
        let odd = OsString::from_vec(b"/\xff.db".to_vec());
        let url = SqliteConfig::new(&odd).url();
        assert_eq!(
            (&*url, SqliteConfig::from_url(&url).unwrap().path()),
            ("sqlite:/%FF.db", Path::new(&odd))
        );
    }
}
