//! [`FloatSum`]: adds floats without rounding.

use serde::{Deserialize, Serialize};

/// Floats from here on are added apart from the others, and divided by it, so that no partial sum overflows.
const LARGE: f64 = f64::from_bits((1023 + 512) << 52);

/// An exact sum, so that a large value leaves no trace when it is taken out. It has the partial sums of the small and of the large
/// values, and how often each of [`FloatSum::SPECIAL`] was added.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FloatSum(Vec<f64>, Vec<f64>, [i64; 3]);

impl FloatSum {
    const SPECIAL: [f64; 3] = [f64::INFINITY, f64::NEG_INFINITY, f64::NAN];

    pub fn plus(mut self, number: f64, sign: i64) -> FloatSum {
        let FloatSum(small, large, special) = &mut self;
        match FloatSum::SPECIAL
            .iter()
            .position(|it| *it == number || (it.is_nan() && number.is_nan()))
        {
            Some(index) => special[index] += sign,
            None if number.abs() < LARGE => add_exactly(small, number * sign as f64),
            None => add_exactly(large, number / LARGE * sign as f64),
        }
        self
    }

    pub fn of_integer(mut number: i128) -> FloatSum {
        let mut sum = FloatSum::default();
        while number != 0 {
            sum = sum.plus(number as f64, 1);
            number -= number as f64 as i128;
        }
        sum
    }

    pub fn plus_product(self, one: f64, other: f64, sign: i64) -> FloatSum {
        let rounded = one * other;
        self.plus(rounded, sign)
            .plus(one.mul_add(other, -rounded), sign)
    }

    pub fn merge(mut self, FloatSum(small, large, special): FloatSum) -> FloatSum {
        small
            .into_iter()
            .for_each(|it| add_exactly(&mut self.0, it));
        large
            .into_iter()
            .for_each(|it| add_exactly(&mut self.1, it));
        self.2 = std::array::from_fn(|index| self.2[index] + special[index]);
        self
    }

    /// The sum of the squared deviations from the mean, for `count` values with this sum and this sum of squares. The
    /// subtraction is exact, so large values that are close together lose nothing.
    pub fn squared_deviations(&self, squares: &FloatSum, count: f64) -> f64 {
        if !squares.value().is_finite() {
            return f64::NAN;
        }
        let scaled = squares.parts().fold(FloatSum::default(), |sum, it| {
            sum.plus_product(it, count, 1)
        });
        let pairs = self
            .parts()
            .flat_map(|one| self.parts().map(move |other| (one, other)));
        let difference = pairs.fold(scaled, |sum, (one, other)| sum.plus_product(one, other, -1));
        difference.value().abs() / count
    }

    fn parts(&self) -> impl Iterator<Item = f64> + '_ {
        self.0
            .iter()
            .copied()
            .chain(self.1.iter().map(|it| it * LARGE))
    }

    pub fn value(&self) -> f64 {
        let FloatSum(small, large, special) = self;
        let special = FloatSum::SPECIAL
            .iter()
            .zip(special)
            .filter(|(_, count)| **count > 0);
        let finite = small.iter().sum::<f64>() + large.iter().sum::<f64>() * LARGE + 0.0;
        special.fold(finite, |sum, (number, _)| sum + number)
    }
}

/// Shewchuk's algorithm: each addition's rounding error is kept as a partial sum.
fn add_exactly(partials: &mut Vec<f64>, mut sum: f64) {
    partials.retain_mut(|partial| {
        let (larger, smaller) = if sum.abs() < partial.abs() {
            (*partial, sum)
        } else {
            (sum, *partial)
        };
        sum = larger + smaller;
        *partial = smaller - (sum - larger);
        *partial != 0.0
    });
    partials.push(sum);
}
