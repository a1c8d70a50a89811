//! A function without an attribute is no job.

use simba::schedule::Tick;

async fn without_an_attribute(_: Tick) {}

fn main() {
    let _: [simba::jobs::Job<()>; 1] = simba::jobs![without_an_attribute];
}
