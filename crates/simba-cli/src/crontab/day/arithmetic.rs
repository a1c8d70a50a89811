//! The shell's arithmetic, as far as tests of the date use it.

/// By rising precedence. The longer operators come first.
const LEVELS: [&[&str]; 6] =
    [&["||"], &["&&"], &["==", "!="], &["<=", ">=", "<", ">"], &["+", "-"], &["*", "/", "%"]];

pub(super) fn evaluate(expression: &str) -> Option<i64> {
    let mut rest = expression;
    let value = binary(&mut rest, 0)?;
    rest.trim().is_empty().then_some(value)
}

/// A leading zero makes a number octal, so the shell rejects what `date` prints for the 8th and the 9th.
pub(super) fn has_invalid_octal(expression: &str) -> bool {
    expression.split(|c: char| !c.is_ascii_digit() && c != '#').any(|number| number == "08" || number == "09")
}

fn binary(rest: &mut &str, level: usize) -> Option<i64> {
    let Some(operators) = LEVELS.get(level) else { return operand(rest) };

    let mut value = binary(rest, level + 1)?;
    while let Some(operator) = operators.iter().find(|operator| take(rest, operator)) {
        value = apply(value, operator, binary(rest, level + 1)?)?;
    }
    Some(value)
}

fn operand(rest: &mut &str) -> Option<i64> {
    if take(rest, "(") {
        let value = binary(rest, 0)?;
        return take(rest, ")").then_some(value);
    }

    let is_decimal = take(rest, "10#");
    let (digits, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
    *rest = after;

    let radix = if digits.starts_with('0') && !is_decimal { 8 } else { 10 };
    i64::from_str_radix(digits, radix).ok()
}

fn take(rest: &mut &str, text: &str) -> bool {
    *rest = rest.trim_start();
    let after = rest.strip_prefix(text);
    *rest = after.unwrap_or(rest);
    after.is_some()
}

/// A comparison yields 1 or 0.
pub(super) fn apply(left: i64, operator: &str, right: i64) -> Option<i64> {
    let is_true = match operator {
        "+" => return left.checked_add(right),
        "-" => return left.checked_sub(right),
        "*" => return left.checked_mul(right),
        "/" => return left.checked_div(right),
        "%" => return left.checked_rem(right),
        "||" => left != 0 || right != 0,
        "&&" => left != 0 && right != 0,
        "==" | "-eq" => left == right,
        "!=" | "-ne" => left != right,
        "<" | "-lt" => left < right,
        "<=" | "-le" => left <= right,
        ">" | "-gt" => left > right,
        ">=" | "-ge" => left >= right,
        _ => return None,
    };
    Some(is_true.into())
}
