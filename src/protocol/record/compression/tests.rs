//! Tests of `compression`.

use std::assert_matches;

use super::*;
use lz4_flex::frame::{BlockMode, FrameInfo};
use proptest::prelude::*;

fn compressed(codec: Codec, records: &[u8]) -> Bytes {
    let mut out = Vec::new();
    compress(codec, records, &mut out).unwrap();
    out.into()
}

#[test]
fn every_codec_restores_its_input() {
    let text = "a line of a log, with a number: 12345\n".repeat(10_000);
    let noise: Vec<u8> = (0..300_000u64)
        .map(|i| (i.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8)
        .collect();
    for codec in Codec::ALL {
        for records in [
            text.as_bytes(),
            &noise,
            &noise[..LZ4_BLOCK_BYTES],
            b"x",
            b"",
        ] {
            let payload = compressed(codec, records);
            let back = decompress(codec, &payload, records.len()).unwrap();
            assert!(back == records, "{codec:?} of {} bytes", records.len());
        }
    }
}

#[test]
fn a_higher_level_compresses_better() {
    let words = "request from the client was answered with status and took milliseconds while \
                 another one waited for its turn";
    let words: Vec<&str> = words.split_inclusive(' ').collect();
    let mut random = 1_u64;
    let text: String = (0..20_000)
        .map(|_| {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            words[(random >> 33) as usize % words.len()]
        })
        .collect();
    for (codec, low, high) in [
        (Codec::Gzip, 1, 9),
        (Codec::Lz4, LZ4_LEVEL, 17),
        (Codec::Zstd, -100, 22),
    ] {
        let sizes = [low, high].map(|level| {
            let mut out = Vec::new();
            let level = Some(level);
            compress(Compression { codec, level }, text.as_bytes(), &mut out).unwrap();
            let size = out.len();
            let back = decompress(codec, &out.into(), text.len()).unwrap();
            assert!(back == text, "{codec:?} at {level:?}");
            size
        });
        assert!(sizes[0] > sizes[1], "{codec:?}: {sizes:?}");
    }
}

#[test]
fn other_implementations_read_our_frames_and_we_theirs() {
    let text = "the same line again and again\n".repeat(9_999);
    let mut back = String::new();
    let ours = compressed(Codec::Lz4, text.as_bytes());
    lz4_flex::frame::FrameDecoder::new(&ours[..])
        .read_to_string(&mut back)
        .unwrap();
    assert!(back == text);
    assert_eq!(
        zstd::decode_all(&compressed(Codec::Zstd, text.as_bytes())[..]).unwrap(),
        text.as_bytes()
    );

    let bare = snap::raw::Encoder::new().compress_vec(text.as_bytes());
    let theirs = Bytes::from(bare.unwrap());
    assert!(decompress(Codec::Snappy, &theirs, text.len()).unwrap() == text);
    let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
    encoder.write_all(text.as_bytes()).unwrap();
    let theirs = Bytes::from(encoder.finish().unwrap());
    assert!(decompress(Codec::Lz4, &theirs, text.len()).unwrap() == text);
    let theirs = Bytes::from(zstd::encode_all(text.as_bytes(), 19).unwrap());
    assert!(decompress(Codec::Zstd, &theirs, text.len()).unwrap() == text);
}

/// Levels 20 to 22 use window 27 for streams of unknown length.
fn zstd_with_a_window_of(log: u32, records: &[u8]) -> Bytes {
    let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 3).unwrap();
    encoder.window_log(log).unwrap();
    encoder.write_all(records).unwrap();
    encoder.finish().unwrap().into()
}

#[test]
fn the_largest_window_of_kafka_is_read_and_its_context_is_freed() {
    let text = "a line in a large window\n".repeat(10_000);
    let theirs = zstd_with_a_window_of(27, text.as_bytes());
    assert!(decompress(Codec::Zstd, &theirs, text.len()).unwrap() == text);
    let kept = ZSTD_DECOMPRESSOR.with(|context| context.borrow().sizeof());
    assert!(kept <= ZSTD_CONTEXT_BYTES_KEPT, "{kept}");
    let too_large = zstd_with_a_window_of(28, text.as_bytes());
    let error = decompress(Codec::Zstd, &too_large, text.len()).unwrap_err();
    assert_matches!(error, RecordError::Compression(_), "{error}");
}

#[test]
fn all_payloads_that_java_reads_are_read() {
    let (one, two) = ("one ".repeat(50_000), "two ".repeat(50_000));
    let both = [one.as_bytes(), two.as_bytes()].concat();
    let parts = |codec| {
        let parts = [&one, &two].map(|part| compressed(codec, part.as_bytes()));
        parts.concat()
    };
    let read = |codec, payload: Vec<u8>, what: &str| {
        let back = decompress(codec, &payload.into(), both.len());
        assert!(back.is_ok_and(|back| back == both), "{what}");
    };
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Zstd] {
        read(codec, parts(codec), "concatenated streams");
    }
    let padded = [&parts(Codec::Gzip)[..], &[0; 40]].concat();
    read(Codec::Gzip, padded, "gzip with trailing zeros");
    for mode in [BlockMode::Independent, BlockMode::Linked] {
        let info = FrameInfo::new()
            .block_mode(mode)
            .block_checksums(true)
            .content_checksum(true)
            .content_size(Some(both.len() as u64));
        let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(&both).unwrap();
        let frame = encoder.finish().unwrap();
        assert_eq!(has_linked_blocks(&frame), mode == BlockMode::Linked);
        read(Codec::Lz4, frame, "lz4 with all optional fields");
    }
}

#[test]
fn decompression_stops_at_the_limit() {
    let zeros = vec![0; 50_000_000];
    for codec in Codec::ALL {
        let bomb = compressed(codec, &zeros);
        let error = with_reader(codec, &bomb, 1_000_000, |reader| {
            let mut chunks = Chunks::new(reader, 1_000_000);
            loop {
                match chunks.fill()?.len() {
                    0 => return Ok(()),
                    bytes => chunks.take(bytes),
                }
            }
        });
        assert_matches!(error, Err(RecordError::Expands { .. }), "{codec:?}");
        if codec != Codec::None {
            let error = decompress(codec, &bomb, 1_000_000).unwrap_err();
            assert_matches!(error, RecordError::Expands { .. }, "{codec:?}");
        }
    }
}

#[test]
fn a_snappy_block_with_a_false_length_allocates_nothing() {
    let wrong = Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0x0f, 0x00]);
    let error = decompress(Codec::Snappy, &wrong, 1_000_000).unwrap_err();
    assert!(error.to_string().contains("4294967295"), "{error}");
}

#[test]
fn a_snappy_block_cannot_claim_more_than_the_maximum_expansion() {
    // 1 MB in 5 bytes. It is below the limit, so without the check the decoder would allocate it.
    let wrong = Bytes::from_static(&[0xc0, 0x84, 0x3d, 0x00, b'x']);
    let error = decompress(Codec::Snappy, &wrong, 2_000_000).unwrap_err();
    assert!(
        error.to_string().contains("claims to have 1000000"),
        "{error}"
    );
    let zeros = vec![0; 3_000_000];
    let bare = snap::raw::Encoder::new().compress_vec(&zeros).unwrap();
    let back = decompress(Codec::Snappy, &bare.into(), zeros.len()).unwrap();
    assert!(back == zeros, "the best possible compression is accepted");
}

proptest! {
    #[test]
    fn noise_never_panics(mut noise in proptest::collection::vec(any::<u8>(), 0..300)) {
        for codec in Codec::ALL {
            let _ = decompress(codec, &Bytes::from(noise.clone()), 100_000);
        }
        let mut framed = XERIAL_MAGIC.to_vec();
        framed.append(&mut noise);
        let _ = decompress(Codec::Snappy, &framed.into(), 100_000);
    }

    #[test]
    fn changed_payloads_never_panic(at: usize, byte: u8) {
        for codec in Codec::ALL {
            let mut payload = compressed(codec, "some text ".repeat(50).as_bytes()).to_vec();
            let at = at % payload.len();
            payload[at] = byte;
            let _ = decompress(codec, &payload.into(), 100_000);
        }
    }
}
