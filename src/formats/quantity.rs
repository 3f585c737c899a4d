//! Parses Kubernetes quantities, such as `10Gi` and `100m`.

pub fn quantity(text: &str) -> Option<f64> {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let number: f64 = text[..digits].parse().ok()?;
    let factor = match &text[digits..] {
        "" => 1.0,
        // `m` means thousandths.
        "m" => 1e-3,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "P" => 1e15,
        "Ki" => 1024.0,
        "Mi" => 1024f64.powi(2),
        "Gi" => 1024f64.powi(3),
        "Ti" => 1024f64.powi(4),
        "Pi" => 1024f64.powi(5),
        _ => return None,
    };
    Some(number * factor)
}

/// A quantity in whole bytes, rounded up as Kubernetes does.
pub fn quantity_bytes(text: &str) -> Option<f64> {
    // 1.1G must equal 1100M, in spite of rounding errors.
    quantity(text).map(|bytes| (bytes * (1.0 - 4.0 * f64::EPSILON)).ceil())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_in_every_notation_of_kubernetes() {
        let table = [
            ("1.3Gi", "1395864371200m", 1_395_864_372.0),
            ("1.1G", "1100M", 1_100_000_000.0),
            ("0.5Ti", "512Gi", 549_755_813_888.0),
            ("1024", "1Ki", 1024.0),
            ("100m", "1", 1.0),
        ];
        for (one, other, bytes) in table {
            assert_eq!((quantity_bytes(one), quantity_bytes(other)), (Some(bytes), Some(bytes)), "{one}");
        }
        assert_eq!([quantity_bytes("10 Gi"), quantity_bytes("Gi"), quantity_bytes("")], [None; 3]);
    }
}
