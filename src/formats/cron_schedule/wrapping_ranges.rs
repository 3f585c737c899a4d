//! Expands cron ranges that wrap around, such as the hours `22-2` or the days `FRI-MON`. The cron parser knows only
//! ascending ones.

struct Field {
    min: usize,
    max: usize,
    /// After this many values the field begins again. Sunday is both 0 and 7.
    period: usize,
    names: &'static [&'static str],
}

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const FIELDS: [Field; 5] = [
    Field { min: 0, max: 59, period: 60, names: &[] },
    Field { min: 0, max: 23, period: 24, names: &[] },
    Field { min: 1, max: 31, period: 31, names: &[] },
    Field { min: 1, max: 12, period: 12, names: &MONTHS },
    Field { min: 0, max: 7, period: 7, names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"] },
];

/// Replaces each such range by the list of its values. All else is left to the parser, also mistakes.
pub fn expand(schedule: &str) -> String {
    let fields = schedule.split_whitespace().enumerate().map(|(index, text)| {
        let item = |item: &str| FIELDS.get(index).and_then(|field| field.list(item)).unwrap_or_else(|| item.to_owned());
        Vec::from_iter(text.split(',').map(item)).join(",")
    });
    Vec::from_iter(fields).join(" ")
}

impl Field {
    /// None unless `item` is a valid descending range.
    fn list(&self, item: &str) -> Option<String> {
        // A plus before the days of the week requires the day of the month too.
        let (plus, item) = item.split_at(usize::from(item.starts_with('+')));
        let (range, step) = item.split_once('/').unwrap_or((item, "1"));
        let (first, last) = range.split_once('-')?;
        let (first, last, step) = (self.value(first)?, self.value(last)?, step.parse().ok().filter(|step| *step > 0)?);
        let values = (first..=last + self.period).step_by(step).map(|it| (it - self.min) % self.period + self.min);
        (first > last).then(|| format!("{plus}{}", Vec::from_iter(values.map(|it| it.to_string())).join(",")))
    }

    fn value(&self, text: &str) -> Option<usize> {
        let named = self.names.iter().position(|name| name.eq_ignore_ascii_case(text)).map(|index| index + self.min);
        named.or_else(|| text.parse().ok()).filter(|value| (self.min..=self.max).contains(value))
    }
}
