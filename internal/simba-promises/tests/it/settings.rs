//! Texts that people have written down: the URLs of stores, and the settings of jobs.

use simba::{Error, StoreOptions, connecting::open_store, jobs::JobSettings};
use simba_services::Certificates;

#[tokio::test]
async fn every_parameter_of_a_url_is_taken() {
    let certificates = Certificates::new();
    let [ca, cert, key] =
        [certificates.ca(), certificates.cert(), certificates.key()].map(|path| path.display().to_string());
    let tls = format!("ca={ca}&cert={cert}&key={key}");
    for url in [
        "memory:".to_owned(),
        "sqlite:/srv/simba.db".to_owned(),
        "postgres://app:secret@one.example:5433,two.example/app?sslmode=disable&broadcast=off".to_owned(),
        "postgresql://app@db.example/app?sslmode=require".to_owned(),
        "postgres://app@db.example/app?sslmode=verify-ca&broadcast=on".to_owned(),
        format!("postgres://app@db.example/app?sslmode=verify-full&sslrootcert={ca}"),
        "mysql://app:s%40cret@db.example:3307/app?ssl-mode=disabled".to_owned(),
        format!("mariadb://app@db.example/app?ssl-mode=verify_identity&ssl-ca={ca}"),
        "redis://app:secret@cache.example:6380/2?tokens=counter&prefix=leases:&broadcast=off".to_owned(),
        "redis+sentinel://one.example,two.example/main?tokens=clock".to_owned(),
        "redis+cluster://one.example,two.example?broadcast=on".to_owned(),
        format!("rediss://cache.example?{tls}"),
        format!("rediss+sentinel://one.example/main?{tls}"),
        format!("rediss+cluster://one.example?{tls}"),
        "etcd://app:secret@one.example,two.example:2380/staging?versions=any&prefix=leases/&broadcast=off"
            .to_owned(),
        format!("etcds://one.example?versions=safe&{tls}"),
        "zk://app:secret@one.example,two.example:2182/leases?tick=500&broadcast=off".to_owned(),
        "zookeeper://one.example".to_owned(),
        format!("zks://one.example?{tls}"),
    ] {
        // That there is no such file is no fault of the URL.
        let opened = open_store(&url, &StoreOptions::default().create(false));
        assert!(!matches!(opened, Err(Error::Url(_))), "{url}: {opened:?}");
    }
}

#[test]
fn every_setting_of_a_job_is_taken() {
    let text = r#"
        [jobs.clean-up]
        enabled = true
        every = "5m"
        at = "10s"
        missed = "younger=10m"
        at_least_once = true
        jitter = "5s"
        initial_delay = "10s"

        [jobs.digest]
        cron = "0 3 * * *"
        tz = "Europe/Berlin"
        missed = "last=3"

        [jobs.poll]
        delay = "1s"

        [jobs.billing]
        enabled = false
        partitions = 64
        grace = "30s"
        moves_at_once = 2
    "#;
    assert_eq!(JobSettings::new().toml(text, "simba.toml").env().faults(), [""; 0]);
}
