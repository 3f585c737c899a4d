//! Finds the existing binding that is equivalent to one in an imported definitions file. An exact comparison would miss
//! it, because JSON preserves neither number types nor field order.

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::Binding;

/// Returns an existing binding if it differs from the given one only in number types or field order. Otherwise, returns
/// the given one. `first_from` returns the first existing binding that is not less than its argument.
///
/// Existing bindings are sorted, and so are their arguments. The search extends the arguments one by one for as long as
/// a binding begins with them, so it never looks at the other bindings.
pub(super) fn as_declared<'a>(
    mut binding: Binding,
    mut first_from: impl FnMut(&Binding) -> Option<&'a Binding>,
) -> Binding {
    binding.arguments.0.sort();
    let wanted = &binding.arguments.0;
    let forms_at = |at: usize| wanted.get(at).into_iter().flat_map(|(_, it)| forms(it)).map(move |form| (at, form));
    let mut beginning = Binding { arguments: Arguments::default(), ..binding.clone() };
    let mut untried: Vec<(usize, Value)> = forms_at(0).collect();
    while let Some((at, value)) = untried.pop() {
        beginning.arguments.0.truncate(at);
        beginning.arguments.0.push((wanted[at].0.clone(), value));
        let Some(next) = first_from(&beginning) else { continue };
        if at + 1 == wanted.len() && *next == beginning {
            return beginning;
        }
        if (&next.source, &next.routing_key) == (&binding.source, &binding.routing_key)
            && next.arguments.0.starts_with(&beginning.arguments.0)
        {
            untried.extend(forms_at(at + 1));
        }
    }
    binding
}

/// A whole number in each type that can hold it; any other value as it is.
fn forms(value: &Value) -> Vec<Value> {
    let Some(number) = value.as_integer() else { return vec![value.clone()] };
    let forms = [
        number.try_into().map(Value::I8),
        number.try_into().map(Value::U8),
        number.try_into().map(Value::I16),
        number.try_into().map(Value::U16),
        number.try_into().map(Value::I32),
        number.try_into().map(Value::U32),
        Ok(Value::I64(number)),
    ];
    forms.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use holdfast_machines::meta::Destination;

    use super::*;

    fn binding<const N: usize>(key: &'static str, arguments: [(&str, Value); N]) -> Binding {
        let destination = Destination::Queue { name: "q".into() };
        Binding { source: "x".into(), destination, routing_key: key.into(), arguments: arguments.into() }
    }

    #[test]
    fn a_binding_is_recognised_in_few_steps_however_many_there_are() {
        let declared = |number| binding("k", [("a", Value::U8(1)), ("n", Value::I32(number))]);
        let mut present: BTreeSet<Binding> = (0..10_000).map(declared).collect();
        present.insert(binding("k", [("a", Value::I64(1)), ("other", Value::Void)]));
        let imported = |key, number| binding(key, [("a", Value::I64(1)), ("n", Value::I64(number))]);
        let shorter = binding("k", [("a", Value::I64(1))]);
        let cases = [
            (binding("k", [("n", Value::I64(7)), ("a", Value::I64(1))]), declared(7)),
            (imported("k", 9_999), declared(9_999)),
            (imported("k", 10_000), imported("k", 10_000)),
            (imported("j", 7), imported("j", 7)),
            (shorter.clone(), shorter),
            (binding("k", []), binding("k", [])),
        ];
        for (given, expected) in cases {
            let mut steps = 0;
            let found = as_declared(given, |from| {
                steps += 1;
                present.range::<Binding, _>(from..).next()
            });
            assert_eq!(found, expected);
            assert!(steps <= 21, "{steps}");
        }
    }
}
