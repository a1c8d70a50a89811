//! Feeds each parser mutations of valid input, with arbitrary Unicode. None may panic, or show a password.
//!
//! Each case has its own seed. `FUZZ_SEEDS=0..1000000` runs more of them, or repeats one that has failed.

mod parsers;
mod passwords;

use std::{
    env,
    panic::{AssertUnwindSafe, catch_unwind},
};

use fastrand::Rng;

/// Characters that have several bytes and pass for whitespace, digits or quotes, or change their length with
/// their case.
const AWKWARD: &str =
    "\u{a0}\u{85}\u{2003}\u{2028}\u{3000}\u{feff}\u{200b}\u{301}\u{212a}٣²½“’ßİŉµé日🦁\0\r\n\t";
const SYNTAX: &str = " :/?&=@#%,;.-+_*'\"`\\$()[]{}<>|~L";
const NUMBERS: [&str; 12] = [
    "0",
    "1",
    "-1",
    "60",
    "256",
    "65536",
    "4294967295",
    "4294967296",
    "253402300799999",
    "9223372036854775807",
    "18446744073709551615",
    "340282366920938463463374607431768211455",
];

/// Checks one generated input for each seed.
fn for_each_seed(generate: impl Fn(&mut Rng) -> String, check: impl Fn(&str)) {
    let seeds = env::var("FUZZ_SEEDS").unwrap_or_else(|_| "0..1000".to_owned());
    let (first, end) = seeds.split_once("..").expect("FIRST..END");

    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let input = generate(&mut Rng::with_seed(seed));
        let checked = catch_unwind(AssertUnwindSafe(|| check(&input)));
        assert!(checked.is_ok(), "FUZZ_SEEDS={seed}..{}: {input:?}", seed + 1);
    }
}

fn any_char(rng: &mut Rng) -> char {
    let kind = match rng.u8(..5) {
        0 => return rng.char(..),
        1 | 2 => AWKWARD,
        _ => SYNTAX,
    };
    rng.choice(kind.chars().collect::<Vec<_>>()).unwrap()
}

/// One of the samples, with a few edits.
fn mutate(samples: &[&str], rng: &mut Rng) -> String {
    let sample = |rng: &mut Rng| rng.choice(samples).unwrap().chars().collect::<Vec<_>>();
    let mut text = sample(rng);

    for _ in 0..rng.u8(1..=4) {
        let at = rng.usize(..=text.len());
        match rng.u8(..6) {
            0 => drop(text.drain(at..text.len().min(at + rng.usize(1..12)))),
            1 => {
                let other = sample(rng);
                let piece = other.iter().skip(rng.usize(..other.len())).take(rng.usize(1..30));
                text.splice(at..at, piece.copied());
            }
            2 | 3 => {
                let start = at + text[at..].iter().position(char::is_ascii_digit).unwrap_or(0);
                let digits = text[start..].iter().take_while(|c| c.is_ascii_digit()).count();
                text.splice(start..start + digits, rng.choice(NUMBERS).unwrap().chars());
            }
            _ => text.insert(at, any_char(rng)),
        }
    }
    text.into_iter().collect()
}
