//! Finds the name that somebody probably meant.

/// The most similar of the names, if it differs only by letter case or by a typo or two.
pub fn closest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase();
    let typos_max = if typed.len() <= 4 { 1 } else { 2 };
    let near = (names.into_iter()).filter(|name| name.len().abs_diff(typed.len()) <= typos_max);
    let typos = near.map(|name| (strsim::osa_distance(&typed, &name.to_lowercase()), name));
    let (typos, name) = typos.min()?;
    (typos <= typos_max).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_similar_name_is_suggested() {
        let names = ["orders", "order-items", "logs"];
        for (typed, meant) in [
            ("ORDERS", Some("orders")),
            ("odrers", Some("orders")),
            ("order_item", Some("order-items")),
            ("log", Some("logs")),
            ("lo", None),
            ("payments", None),
        ] {
            assert_eq!(closest(typed, names), meant, "{typed}");
        }
    }
}
