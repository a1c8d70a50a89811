//! Prometheus' text format, version 0.0.4.

use std::fmt::{self, Display, Write};

use super::family::{Family, Labels, Samples, label};

/// Families as text, each with its help and type once.
pub(super) struct Text<'a>(pub(super) &'a [Family]);

impl Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Family { name, help, samples } in self.0 {
            writeln!(f, "# HELP {name} {help}\n# TYPE {name} {}", samples.kind())?;
            match samples {
                Samples::Gauges(gauges) => {
                    for (labels, value) in gauges {
                        writeln!(f, "{name}{} {value}", Braced(labels))?;
                    }
                }
                Samples::Counters(counters) => {
                    for (labels, count) in counters {
                        writeln!(f, "{name}{} {count}", Braced(labels))?;
                    }
                }
                Samples::Histograms(histograms) => {
                    for (labels, buckets) in histograms {
                        let mut count = 0;
                        let mut sum = 0.0;
                        for bucket in buckets {
                            count += bucket.count;
                            sum += bucket.sum;
                            let upper_bound = if bucket.upper_bound.is_finite() {
                                bucket.upper_bound.to_string()
                            } else {
                                "+Inf".into()
                            };
                            let labels = [labels.clone(), label("le", upper_bound)].concat();
                            writeln!(f, "{name}_bucket{} {count}", Braced(&labels))?;
                        }

                        writeln!(f, "{name}_sum{} {sum}", Braced(labels))?;
                        writeln!(f, "{name}_count{} {count}", Braced(labels))?;
                    }
                }
            }
        }

        Ok(())
    }
}

struct Braced<'a>(&'a Labels);

impl Display for Braced<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut before = '{';
        for (name, value) in self.0 {
            write!(f, "{before}{name}=\"{}\"", Escaped(value))?;
            before = ',';
        }
        if self.0.is_empty() { Ok(()) } else { f.write_char('}') }
    }
}

struct Escaped<'a>(&'a str);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| match c {
            '\\' => f.write_str("\\\\"),
            '"' => f.write_str("\\\""),
            '\n' => f.write_str("\\n"),
            c => f.write_char(c),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads labels as Prometheus does.
    fn read(mut text: &str) -> Vec<(String, String)> {
        let mut labels = Vec::new();
        while let Some((name, rest)) = text.split_once("=\"") {
            let mut value = String::new();
            let mut rest = rest.chars();
            loop {
                match rest.next().expect("the value ends") {
                    '"' => break,
                    '\\' => value.push(match rest.next() {
                        Some('n') => '\n',
                        Some(c @ ('\\' | '"')) => c,
                        other => panic!("an escape that Prometheus refuses: {other:?}"),
                    }),
                    c => value.push(c),
                }
            }
            labels.push((name.trim_start_matches([',', '{']).to_owned(), value));
            text = rest.as_str();
        }
        assert_eq!(text, "} 1");
        labels
    }

    #[test]
    fn whatever_a_label_holds_is_read_back_as_it_was() {
        const PIECES: [&str; 12] =
            ["\"", "\\", "\n", "\\n", "a", "=\"", "\",", "}", " 1", "\r", "é", "\u{1f981}"];
        let mut seed: usize = 20_261_224;

        for round in 0..2_000 {
            let mut next = |upper_bound: usize| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                (seed >> 33) % upper_bound
            };
            let mut value = || -> String { (0..next(8)).map(|_| PIECES[next(PIECES.len())]).collect() };
            let labels = [label("name", value()), label("reason", value())].concat();
            let samples = Samples::Gauges(vec![(labels.clone(), 1.0)]);
            let text = Text(&[Family { name: "simba_x", help: "X.", samples }]).to_string();

            let lines: Vec<_> = text.split('\n').collect();
            assert_eq!((lines.len(), lines[0], lines[1]), (4, "# HELP simba_x X.", "# TYPE simba_x gauge"));
            let found = read(lines[2].strip_prefix("simba_x").expect("a sample"));
            let expected: Vec<_> =
                labels.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
            assert_eq!(found, expected, "round {round}");
        }
    }

    #[test]
    fn buckets_count_all_that_is_shorter() {
        let times = crate::driver::counters::Histogram::new(&[0.5, 2.0]);
        for millis in [250, 500, 1_000, 3_000] {
            times.observe(std::time::Duration::from_millis(millis));
        }
        let samples = Samples::Histograms(vec![(Vec::new(), times.read())]);
        let text = Text(&[Family { name: "x_seconds", help: "X.", samples }]).to_string();
        let expected = "# HELP x_seconds X.\n# TYPE x_seconds histogram\nx_seconds_bucket{le=\"0.5\"} 2\n\
                        x_seconds_bucket{le=\"2\"} 3\nx_seconds_bucket{le=\"+Inf\"} 4\nx_seconds_sum 4.75\nx_seconds_count 4\n";
        assert_eq!(text, expected);
    }
}
