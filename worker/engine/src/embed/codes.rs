//! Codes of images, and how well the codes of two formats match.

use crate::EngineError;
use tch::{Kind, Tensor};

/// Prevents a division by zero for an all-zero code.
const LENGTH_MIN: f64 = 1e-12;

/// Codes as they are compared: centred over the batch and scaled to length 1. Images × numbers.
pub(super) fn normalised(codes: &Tensor) -> Result<Tensor, EngineError> {
    let codes = codes.f_to_kind(Kind::Float)?;
    let centred = codes.f_sub(&codes.f_mean_dim([0].as_slice(), true, Kind::Float)?)?;
    let length = centred
        .f_square()?
        .f_sum_dim_intlist([1].as_slice(), true, Kind::Float)?
        .f_add_scalar(LENGTH_MIN)?
        .f_sqrt()?;
    Ok(centred.f_div(&length)?)
}

/// Compares the codes of the same images in two formats. Returns the loss, and the share of images whose code
/// in one format is closer to their own code in the other than to that of any other image. Both are averaged
/// over the two directions (Radford et al., "Learning Transferable Visual Models From Natural Language
/// Supervision", figure 3).
pub(super) fn compare(a: &Tensor, b: &Tensor, temperature: f64) -> Result<(Tensor, Tensor), EngineError> {
    let similarity = a.f_matmul(&b.f_tr()?)?.f_div_scalar(temperature)?;
    let own = Tensor::f_arange(similarity.size()[0], (Kind::Int64, similarity.device()))?;
    let back = similarity.f_tr()?;
    let loss = |similarity: &Tensor| -> Result<Tensor, EngineError> {
        Ok(similarity.f_cross_entropy_loss::<&Tensor>(&own, None, tch::Reduction::Mean, -100, 0.0)?)
    };
    let found = |similarity: &Tensor| -> Result<Tensor, EngineError> {
        Ok(similarity
            .f_argmax(1, false)?
            .f_eq_tensor(&own)?
            .f_to_kind(Kind::Float)?
            .f_mean(Kind::Float)?)
    };
    let loss = loss(&similarity)?.f_add(&loss(&back)?)?.f_div_scalar(2.0)?;
    let found =
        tch::no_grad(|| Ok::<_, EngineError>(found(&similarity)?.f_add(&found(&back)?)?.f_div_scalar(2.0)?))?;
    Ok((loss, found))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes(numbers: &[f32], images: i64) -> Tensor {
        Tensor::from_slice(numbers).view([images, -1])
    }

    #[test]
    fn equal_codes_find_each_other_and_mixed_ones_do_not() {
        let a = normalised(&codes(&[1.0, 5.0, -1.0, 5.0, 0.0, 7.0], 3)).unwrap();
        let lengths = a.square().sum_dim_intlist([1_i64].as_slice(), false, Kind::Float);
        assert!(
            Vec::<f32>::try_from(lengths)
                .unwrap()
                .iter()
                .all(|l| (l - 1.0).abs() < 1e-5)
        );
        let (loss, found) = compare(&a, &a, 0.1).unwrap();
        assert_eq!(found.double_value(&[]), 1.0);
        assert!(loss.double_value(&[]) < 0.01);
        let (loss, found) = compare(&a, &a.flip([0_i64]), 0.1).unwrap();
        assert!((found.double_value(&[]) - 1.0 / 3.0).abs() < 1e-6);
        assert!(loss.double_value(&[]) > 3.0);
    }

    #[test]
    fn identical_codes_give_the_loss_of_guessing_and_not_nan() {
        let a = normalised(&Tensor::ones([4, 3], (Kind::Float, tch::Device::Cpu))).unwrap();
        let (loss, _) = compare(&a, &a, 0.1).unwrap();
        assert!((loss.double_value(&[]) - 4_f64.ln()).abs() < 1e-6);
    }
}
