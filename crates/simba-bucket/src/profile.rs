//! The profile in `~/.aws/credentials` and `~/.aws/config`, which `object_store` does not read.

use std::{collections::BTreeMap, io::ErrorKind, path::PathBuf};

use simba_store::read_file;

/// Environment variables, or the lines of a profile.
pub(crate) type Settings = BTreeMap<String, String>;

/// The settings of the profile that `AWS_PROFILE` names, or of the default one.
pub(crate) fn read(environment: &Settings) -> Result<Settings, String> {
    let name: &str = environment.get("AWS_PROFILE").map_or("default", String::as_str);
    let in_config: String = if name == "default" { name.to_owned() } else { format!("profile {name}") };
    let mut settings = Settings::new();
    for (variable, file, header) in
        [("AWS_CONFIG_FILE", "config", &*in_config), ("AWS_SHARED_CREDENTIALS_FILE", "credentials", name)]
    {
        let usual = || Some(PathBuf::from(environment.get("HOME")?).join(".aws").join(file));
        let Some(path) = environment.get(variable).map(PathBuf::from).or_else(usual) else { continue };
        match read_file(&path) {
            Ok(bytes) => settings.extend(section(&String::from_utf8_lossy(&bytes), header)),
            // A service may not be allowed to enter its home directory.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::PermissionDenied | ErrorKind::NotADirectory
                ) => {}
            Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
        }
    }
    if settings.is_empty() && name != "default" {
        return Err(format!(
            "cannot find the profile {name:?} of AWS_PROFILE in ~/.aws/config or ~/.aws/credentials"
        ));
    }
    Ok(settings)
}

fn section(text: &str, wanted: &str) -> Settings {
    let (mut settings, mut is_wanted) = (Settings::new(), false);
    for line in text.lines() {
        if let Some((header, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_wanted = header.trim() == wanted;
        // An indented line belongs to one service.
        } else if let Some((name, value)) =
            line.split_once('=').filter(|_| is_wanted && !line.starts_with([' ', '\t', '#', ';']))
        {
            settings.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wanted_section_counts() {
        let text = "[default]\nregion = a\n[profile ops] # x\r\nregion=b\r\n# output = c\ns3 =\n  region = d\n[other]\nregion = e\n";
        let expected = Settings::from([("region".into(), "b".into()), ("s3".into(), String::new())]);
        assert_eq!(section(text, "profile ops"), expected);
    }
}
