//! The password file, `~/.pgpass`: lines of `HOST:PORT:DATABASE:USER:PASSWORD`, of which the first that fits
//! counts.

use std::{fs, path::Path};

use simba_connect::platform::is_open_to_others;

/// A login to which a line may fit.
pub(crate) struct Login<'a> {
    /// The host. A directory of a socket also counts as `localhost`.
    pub(crate) host: &'a str,
    pub(crate) port: u16,
    pub(crate) database: &'a str,
    pub(crate) user: &'a str,
}

/// The password for a login. The file is read for each connection, so a new password needs no restart.
pub(crate) fn find(path: &Path, login: &Login<'_>) -> Option<String> {
    // libpq does not use a file that others may read either.
    if is_open_to_others(&fs::metadata(path).ok()?) {
        return None;
    }
    fs::read_to_string(path).ok()?.lines().find_map(|line| password(line, login))
}

fn password(line: &str, login: &Login<'_>) -> Option<String> {
    if line.starts_with('#') {
        return None;
    }
    let [host, port, database, user, password] = <[String; 5]>::try_from(fields(line)).ok()?;
    let fits = |field: &str, value: &str| field == "*" || field == value;
    let is_host = fits(&host, login.host) || host == "localhost" && login.host.starts_with('/');
    let is_rest =
        fits(&port, &login.port.to_string()) && fits(&database, login.database) && fits(&user, login.user);
    (is_host && is_rest && !password.is_empty()).then_some(password)
}

/// The five fields of a line. A backslash takes away the meaning of a colon or a backslash.
fn fields(line: &str) -> Vec<String> {
    let mut fields = vec![String::new()];
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            // The password is the rest.
            ':' if fields.len() < 5 => fields.push(String::new()),
            character => {
                let taken = if character == '\\' { characters.next() } else { Some(character) };
                if let Some(field) = fields.last_mut() {
                    field.extend(taken);
                }
            }
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_fits_counts() {
        let file = "# db:5432:app:ada:no\n\ndb:5432:other:ada:no\ndb:*:app:ada:p\\:a\\\\s:s\n*:*:*:*:any\n";
        let find = |host: &str, user: &str| {
            let login = Login { host, port: 5432, database: "app", user };
            file.lines().find_map(|line| password(line, &login))
        };
        assert_eq!(find("db", "ada").as_deref(), Some("p:a\\s:s"));
        assert_eq!(find("db", "bob").as_deref(), Some("any"));
        let socket = Login { host: "/run/pg", port: 1, database: "app", user: "ada" };
        assert_eq!(password("localhost:1:app:ada:x", &socket).as_deref(), Some("x"));
    }
}
