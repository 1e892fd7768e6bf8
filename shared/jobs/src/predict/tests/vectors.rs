use super::package;
use crate::predict::cells::{Shape, Type};
use crate::predict::parquet::ParquetWriter;
use crate::predict::view::{Finding, KeptAnswer, TableRow, View};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::{ListAccessor, RowAccessor};

#[test]
fn a_vector_reaches_a_parquet_file_bit_for_bit_with_and_without_its_digits() {
    let values = vec![0.1, -0.0, 1.0 / 3.0, f32::MAX, 1e-45, 16_777_216.0];
    let finding = Finding::Vector {
        values: values.clone(),
    };
    let kept = KeptAnswer::new(&finding, None, "model", &package(), false);
    for is_binary in [false, true] {
        let cells = View::new(&package(), false).binary(is_binary).cells(&kept);
        let columns = [("values".into(), Shape::List(Type::Real))];
        let mut file = Vec::new();
        ParquetWriter::write(&mut file, &columns, &mut [cells.map(TableRow::Cells)].into_iter()).unwrap();
        let reader = SerializedFileReader::new(bytes::Bytes::from(file)).unwrap();
        let row = reader.get_row_iter(None).unwrap().next().unwrap().unwrap();
        let list = row.get_list(0).unwrap();
        let found = (0..list.len()).map(|at| list.get_float(at).unwrap().to_bits());
        assert!(found.eq(values.iter().map(|value| value.to_bits())));
    }
}
