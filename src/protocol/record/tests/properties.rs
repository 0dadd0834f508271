//! Random records, and random changes of a batch.

use proptest::prelude::*;

use super::*;
use klamm_model::Offset;

/// The timestamp relative to [`NOW`], the key, the value, and the name of a header.
type AnyRecord = (i64, Option<Vec<u8>>, Option<Vec<u8>>, Option<String>);

fn records() -> impl Strategy<Value = Vec<AnyRecord>> {
    let bytes = || proptest::option::of(proptest::collection::vec(any::<u8>(), 0..200));
    let record = (
        -3_600_000i64..=3_600_000,
        bytes(),
        bytes(),
        proptest::option::of(".{0,20}"),
    );
    proptest::collection::vec(record, 1..50)
}

proptest! {
    #[test]
    fn any_records_read_back(records in records(), codec in 0..5usize) {
        let mut builder = BatchBuilder::default();
        for (after, key, value, header) in &records {
            let header = header.as_ref().map(|key| Header { key, value: key.get(..1).map(str::as_bytes) });
            let headers = header.as_slice();
            let timestamp = Timestamp(NOW.0 + after);
            let size = builder.size().max(BatchHeader::LEN);
            builder.append(timestamp, key.as_deref(), value.as_deref(), headers);
            let record = BatchBuilder::record_size_max(key.as_deref(), value.as_deref(), headers);
            prop_assert!(builder.size() - size <= record);
        }
        let built = builder.build(Codec::ALL[codec], ProducerStamp::NONE).unwrap();
        let batch = validate(built, &limits()).unwrap();
        let read = batch.records(1 << 20).unwrap();
        prop_assert_eq!(read.iter().count(), records.len());
        for (i, (record, (after, key, value, header))) in read.iter().zip(&records).enumerate() {
            let record = record.unwrap();
            prop_assert_eq!(record.offset, Offset(i as i64));
            prop_assert_eq!(record.timestamp - NOW, *after);
            prop_assert_eq!(record.key, key.as_deref());
            prop_assert_eq!(record.value, value.as_deref());
            prop_assert_eq!(record.headers.iter().map(|h| h.key).next(), header.as_deref());
        }
    }

    /// The fast check and the one with error messages accept the same records.
    #[test]
    fn both_walks_agree(
        changes in proptest::collection::vec((BatchHeader::LEN..400usize, any::<u8>()), 1..4),
    ) {
        let mut bytes = batch(Codec::None).to_vec();
        for (at, byte) in changes {
            let at = at % bytes.len();
            bytes[at.max(BatchHeader::LEN)] = byte;
        }
        let (fast, detailed) = walk::both_walks(&bytes[BatchHeader::LEN..], 3);
        prop_assert_eq!(fast, detailed);
    }

    /// A changed batch with a valid checksum is refused or can be read completely.
    #[test]
    fn a_changed_batch_never_panics(
        changes in proptest::collection::vec((any::<usize>(), any::<u8>()), 1..6),
        codec in 0..5usize,
    ) {
        let mut bytes = batch(Codec::ALL[codec]).to_vec();
        for (at, byte) in changes {
            let at = at % bytes.len();
            bytes[at] = byte;
        }
        let any = Limits { timestamps: TimestampRule::Any, ..limits() };
        match validate(with_crc(bytes.clone()), &any) {
            Ok(batch) => {
                let records = batch.records(8 << 20).unwrap();
                let read = records.iter().filter(Result::is_ok).count();
                // The leader doesn't check the names of headers.
                prop_assert!(read == 3 || records.iter().any(|record| record.is_err()));
            }
            Err(_) => {
                if let Ok(batch) = Batch::parse(with_crc(bytes)) {
                    let _ = batch.records(1 << 20).map(|records| records.iter().count());
                }
            }
        }
    }
}
