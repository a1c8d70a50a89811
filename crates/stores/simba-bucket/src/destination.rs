//! Tells whether two configurations lead to the same leases.

use simba_connect::Destination;

use crate::{
    clouds,
    config::{BucketConfig, Cloud},
    profile::Settings,
};

impl BucketConfig {
    /// Where this configuration leads, with the endpoint and the account of the environment or the profile.
    pub fn destination(&self) -> Destination {
        self.destination_in(&clouds::environment())
    }

    fn destination_in(&self, env: &Settings) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            cloud,
            bucket,
            prefix,
            namespace,
            login,
            endpoint,
            region: _,
            ca: _,
            legacy_certificates: _,
        } = self;

        // On Azure each account has its own containers. An endpoint names the account itself.
        let account = login.as_ref().filter(|_| *cloud == Cloud::Azure && endpoint.is_none());

        let resolved = clouds::address(self, env).map(|server| {
            Destination::new(cloud.scheme(), [server])
                .within(Some(bucket))
                .within(Some(prefix))
                .within(namespace.as_ref())
        });

        Destination::new(cloud.scheme(), [bucket])
            .within(endpoint.as_ref().map(|url| url.as_str().trim_end_matches('/')))
            .within(account.map(|(name, _)| name))
            .within(Some(prefix))
            .within(namespace.as_ref())
            .resolved(resolved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_compared_by_the_endpoint_and_the_account_in_effect() {
        // Each row is a store. A URL may be followed by environment variables.
        let stores: [&[&str]; 10] = [
            &["s3://b", "s3://k:s@b/simba AWS_REGION=x"],
            &[
                "s3://b AWS_ENDPOINT_URL=https://one.invalid",
                "s3://b?endpoint=https://ONE.invalid:443/ AWS_ENDPOINT_URL=https://two.invalid",
            ],
            &[
                "s3://b AWS_ENDPOINT_URL=https://two.invalid",
                "s3://b AWS_ENDPOINT_URL_S3=https://two.invalid",
            ],
            &["s3://c AWS_ENDPOINT_URL=https://two.invalid"],
            &["s3://b/x AWS_ENDPOINT_URL=https://two.invalid"],
            &["gs://b"],
            &["gs://b STORAGE_EMULATOR_HOST=https://one.invalid", "gs://b?endpoint=https://one.invalid"],
            &[
                "az://one:key@b",
                "az://b AZURE_STORAGE_ACCOUNT=one",
                "az://b AZURE_STORAGE_CONNECTION_STRING=AccountName=one;EndpointSuffix=core.windows.net",
            ],
            &["az://b AZURE_STORAGE_ACCOUNT=two"],
            &["az://b AZURE_STORAGE_ACCOUNT=two AZURE_STORAGE_USE_EMULATOR=true"],
        ];
        let at = |line: &str| {
            let mut words = line.split(' ');
            let config = BucketConfig::from_url(words.next().unwrap()).unwrap();
            let pairs = words.map(|word| word.split_once('=').unwrap());
            config.destination_in(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
        };

        let lines = || stores.into_iter().flat_map(|store| store.iter().map(move |line| (store, *line)));
        for (store, one) in lines() {
            for (other_store, other) in lines() {
                assert_eq!(at(one).is_same_store(&at(other)), store == other_store, "{one}, {other}");
            }
        }
    }
}
