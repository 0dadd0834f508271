//! Logical types. Java's library ignores one that doesn't fit its type, so they are never an error in a schema.

use klamm_value::Logical;
use klamm_value::Unit::Millis;

use super::json::Json;
use super::types::{Kind, Primitive, Type};

impl Type {
    /// Its [logical type](Type::logical), or else the one of Kafka Connect or Debezium that a converter has noted.
    #[inline]
    pub fn meaning(&self) -> Option<Logical> {
        let parameter = |name: &str| {
            self.properties
                .get("connect.parameters")?
                .get(name)?
                .as_text()?
                .parse()
                .ok()
        };
        let of_connect =
            || Logical::of_connect(self.properties.get("connect.name")?.as_text()?, parameter);
        (!self.properties.is_empty()).then(|| self.logical().or_else(of_connect))?
    }

    /// The logical type of Avro's specification. `None` if it has none, or an invalid one.
    pub fn logical(&self) -> Option<Logical> {
        use Primitive::{Bytes, Int, Long, String};
        Some(match (word(self)?, &self.kind) {
            ("decimal", Kind::Primitive(Bytes)) => decimal(self, f64::from(i32::MAX))?,
            ("decimal", Kind::Fixed(size)) => {
                let bits = 8.0 * f64::from(*size) - 1.0;
                decimal(self, (f64::log10(2.0) * bits).floor())?
            }
            ("big-decimal", Kind::Primitive(Bytes)) => Logical::BigDecimal,
            ("uuid", Kind::Primitive(String) | Kind::Fixed(16)) => Logical::Uuid,
            ("duration", Kind::Fixed(12)) => Logical::Duration,
            ("date", Kind::Primitive(Int)) => Logical::Date,
            ("time-millis", Kind::Primitive(Int)) => Logical::Time(Millis),
            (name, Kind::Primitive(Long)) => Logical::of_avro_long(name)?,
            _ => return None,
        })
    }
}

/// The properties that make a valid logical type of a type, or none.
pub fn keys(annotated: &Type) -> &'static [&'static str] {
    match annotated.logical() {
        None => &[],
        Some(Logical::Decimal { scale: 0, .. }) => &["logicalType", "precision"],
        Some(Logical::Decimal { .. }) => &["logicalType", "precision", "scale"],
        Some(_) => &["logicalType"],
    }
}

/// Whether bytes are meant to be a decimal, but lack a valid precision or scale.
pub fn is_invalid_decimal(annotated: &Type) -> bool {
    matches!(
        annotated.kind,
        Kind::Primitive(Primitive::Bytes) | Kind::Fixed(_)
    ) && word(annotated) == Some("decimal")
        && annotated.logical().is_none()
}

fn word(annotated: &Type) -> Option<&str> {
    annotated.properties.get("logicalType")?.as_text()
}

fn decimal(annotated: &Type, precision_max: f64) -> Option<Logical> {
    let number = |key| annotated.properties.get(key).map(Json::as_i32);
    let precision = number("precision")??;
    let scale = number("scale").unwrap_or(Some(0))?;
    let is_valid =
        precision > 0 && f64::from(precision) <= precision_max && (0..=precision).contains(&scale);
    is_valid.then_some(Logical::Decimal { precision, scale })
}
