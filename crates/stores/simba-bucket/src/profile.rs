//! The profile in `~/.aws/credentials` and `~/.aws/config`, which `object_store` does not read.

use std::{
    collections::BTreeMap,
    io::ErrorKind::{NotADirectory, NotFound, PermissionDenied},
    path::PathBuf,
};

use simba_connect::read_file;

/// Environment variables, or the lines of a profile.
pub(crate) type Settings = BTreeMap<String, String>;

/// The settings of the profile that `AWS_PROFILE` names, or of the default one. Those of one service are
/// named like `s3.endpoint_url`.
pub(crate) fn read(env: &Settings) -> Result<Settings, String> {
    let name: &str = env.get("AWS_PROFILE").map_or("default", String::as_str);
    let config: String = file(env, "AWS_CONFIG_FILE", "config")?;
    let mut settings: Settings = section(&config, &format!("profile {name}"));
    settings.extend(section(&config, name).into_iter().filter(|_| name == "default"));
    settings.extend(section(&file(env, "AWS_SHARED_CREDENTIALS_FILE", "credentials")?, name));
    if settings.is_empty() && name != "default" {
        return Err(format!(
            "AWS_PROFILE is {name:?}, but neither ~/.aws/config nor ~/.aws/credentials has it"
        ));
    }
    let services = settings.get("services").map(|name| section(&config, &format!("services {name}")));
    settings.extend(services.unwrap_or_default());
    Ok(settings)
}

/// The command that prints a profile's credentials; `None` if it has keys, or no credentials.
pub(crate) fn credential_command(profile: &Settings) -> Option<&str> {
    if ["role_arn", "sso_session", "sso_start_url", "login_session"]
        .iter()
        .any(|name| profile.contains_key(*name))
    {
        return Some("aws configure export-credentials --format process");
    }
    profile
        .get("credential_process")
        .filter(|_| !profile.contains_key("aws_access_key_id"))
        .map(String::as_str)
}

/// A missing file is empty. So is one in a home directory that a service may not enter.
fn file(env: &Settings, variable: &str, name: &str) -> Result<String, String> {
    let usual = || Some(PathBuf::from(env.get(simba_connect::platform::HOME)?).join(".aws").join(name));
    let Some(path) = env.get(variable).map(PathBuf::from).or_else(usual) else { return Ok(String::new()) };
    match read_file(&path) {
        Ok(bytes) => Ok(String::from_utf8_lossy_owned(bytes)),
        Err(error) if [NotFound, PermissionDenied, NotADirectory].contains(&error.kind()) => {
            Ok(String::new())
        }
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

fn section(text: &str, wanted: &str) -> Settings {
    let mut settings = Settings::new();
    let mut is_wanted = false;
    let mut service = String::new();
    for line in text.lines().filter(|line| !line.trim().starts_with(['#', ';'])) {
        if let Some((header, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_wanted = header.trim() == wanted;
            service = String::new();
        } else if let Some((name, value)) = line.split_once('=').filter(|_| is_wanted) {
            // A name without a value is a service, and the indented lines below it are its settings.
            service.retain(|_| line.starts_with([' ', '\t']));
            let name: String = format!("{service}{}", name.trim().to_ascii_lowercase());
            match value.trim() {
                "" => service = format!("{name}."),
                value => drop(settings.insert(name, value.to_owned())),
            }
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wanted_section_counts() {
        let text = "[default]\nregion = a\n[profile ops] # x\r\n region=b\r\n# output = c\ns3 =\n  region = d\nkey = e\n[other]\nregion = f\n";
        let expected = [("region", "b"), ("s3.region", "d"), ("key", "e")];
        assert_eq!(
            section(text, "profile ops"),
            expected.map(|(name, value)| (name.into(), value.into())).into()
        );
    }

    #[test]
    fn a_role_overrides_keys_and_keys_override_a_process() {
        let command =
            |lines: &str| credential_command(&section(&format!("[p]\n{lines}"), "p")).map(str::to_owned);
        assert!(
            command("aws_access_key_id=k\nrole_arn=r")
                .unwrap()
                .starts_with("aws configure export-credentials")
        );
        assert_eq!(command("login_session=s"), command("role_arn=r"));
        assert_eq!(command("aws_access_key_id=k\ncredential_process=vault"), None);
        assert_eq!(command("credential_process=vault --x=1").as_deref(), Some("vault --x=1"));
    }
}
