//! The Python function that takes from a picture what its format takes, so that a module's net sees what it was trained on.

use imgcalc_shared::format::Size;
use imgcalc_shared::package::Package;

/// `package` has a net for the pictures of a format.
pub(super) fn function(package: &Package) -> String {
    let format = package.format;
    let (family, quant) = (format.family(), format.quant());
    let (block, side) = (format.block(), format.side());
    let factors = |(channel, keep): (usize, u16)| {
        let factor =
            |cell| quant.step(family, channel, cell).factor * u16::from(family.ring_of(cell).0 < keep);
        Vec::from_iter((0..side).map(|row| Vec::from_iter((0..side).map(|column| factor((row, column))))))
    };
    let keeps = format.keeps().into_iter().enumerate();
    let factors = Vec::from_iter(keeps.take(package.channels.into()).map(factors));
    let plane = format.plane(package.size);
    let grid = Size {
        height: plane.height / u32::from(side),
        width: plane.width / u32::from(side),
    };
    let multipliers = quant.table.positions().multipliers(grid);
    let multipliers = Vec::from_iter(multipliers.chunks(grid.width as usize));
    let colours = match package.channels {
        1 => "[[1.0]]",
        _ => "[[0.299, 0.587, 0.114], [-0.168736, -0.331264, 0.5], [0.5, -0.418688, -0.081312]]",
    };
    format!(
        r#"# The format {format}: the step of each frequency, or 0 if it is left out, and the multiplier of the steps in each block.
STEPS = {factors:?}
MULTIPLIERS = {multipliers:?}
COLOURS = {colours}


def dct(points: int) -> torch.Tensor:
    at = torch.arange(points, dtype=torch.float64)
    matrix = torch.cos(torch.pi * at[:, None] * (at + 0.5) / points) * (2 / points) ** 0.5
    matrix[0] /= 2**0.5
    return matrix


def stored(pixels: torch.Tensor) -> torch.Tensor:
    """The picture that the format keeps of these levels. As in the training, it may overshoot 0 and 255."""
    colours = torch.tensor(COLOURS, dtype=torch.float64)
    planes = torch.einsum("sc,cyx->syx", colours, pixels[:, ::{rows}, ::{columns}].double() - 128)
    forward = dct({block})[:{side}]
    values = forward @ planes.unfold(1, {block}, {block}).unfold(2, {block}, {block}) @ forward.T
    is_mean = torch.arange({side} * {side}).view({side}, {side}) == 0
    steps = torch.tensor(STEPS)[:, None, None] * torch.where(is_mean, 1, torch.tensor(MULTIPLIERS)[:, :, None, None])
    offsets = steps * torch.where(is_mean, 100, 100 - {dead_zone}) // 200
    values = values.sign() * (((values.abs() + 0.501).floor() + offsets) // steps.clamp(min=1)) * steps
    inverse = dct({side}) * ({side} / {block}) ** 0.5
    planes = (inverse.T @ values @ inverse).transpose(2, 3).reshape(CHANNELS, HEIGHT, WIDTH)
    return torch.einsum("cs,syx->cyx", colours.inverse(), planes) + 128


"#,
        rows = format.sampling().row_step(),
        columns = format.sampling().column_step(),
        dead_zone = quant.dead_zone,
    )
}
