//! Round trips where none were measured, in milliseconds.
//!
//! Those between regions are medians of Microsoft's "Azure network round-trip latency statistics", for the 30
//! days up to 2 July 2026. Cables do not follow the shortest line, so a table beats a formula: Tokyo is
//! nearer to Frankfurt than Singapore is, and takes 40 % longer.
//!
//! IBM Cloud's figures for five of these regions (`sim/src/regions/five.txt`) differ by at most 10 %. The two
//! directions of a pair differ by up to 8 ms. Paths over the public internet were not compared.

pub const IN_MACHINE_MS: f64 = 0.05;
pub const IN_ZONE_MS: f64 = 0.3;
pub const IN_REGION_MS: f64 = 1.5;

/// Between two regions of which one has an unknown position.
pub const UNKNOWN_MS: f64 = 100.0;

/// Between two different regions, by their names in lower case. `None` if the position of one is unknown.
#[must_use]
pub fn between_regions_ms(one: &str, other: &str) -> Option<f64> {
    let (one, other) = (position(one)?, position(other)?);
    let (_, to_earlier_ms) = REGIONS[one.max(other)];
    // Two names may stand for one region.
    Some(to_earlier_ms.get(one.min(other)).map_or(IN_REGION_MS, |ms| f64::from(*ms)))
}

fn position(name: &str) -> Option<usize> {
    let name = name.replace(['-', '_', ' '], "");
    let is_it = |known: &&str| known.bytes().filter(|byte| *byte != b'-').eq(name.bytes());
    REGIONS.iter().position(|(names, _)| names.iter().any(is_it))
}

/// The names of each region, and the round trips from the regions above it. A comment names the region of
/// Azure that was measured; a name may be that of a city or state near it.
#[rustfmt::skip]
const REGIONS: [(&[&str], &[u16]); 28] = [
    // Germany West Central
    (&["frankfurt"], &[]),
    // France Central
    (&["paris"], &[12]),
    // West Europe
    (&["amsterdam", "netherlands"], &[11, 13]),
    // UK South
    (&["london"], &[17, 10, 17]),
    // North Europe
    (&["dublin", "ireland"], &[26, 19, 21, 13]),
    // Germany North
    (&["berlin"], &[11, 18, 18, 22, 29]),
    // Switzerland North
    (&["zurich"], &[9, 17, 23, 24, 33, 16]),
    // Italy North
    (&["milan"], &[14, 21, 29, 28, 38, 21, 8]),
    // Poland Central
    (&["warsaw"], &[23, 30, 26, 29, 36, 17, 27, 26]),
    // Norway East
    (&["oslo", "norway"], &[23, 30, 27, 24, 29, 20, 28, 32, 28]),
    // Sweden Central
    (&["stockholm", "sweden"], &[29, 40, 33, 32, 35, 23, 35, 37, 26, 13]),
    // East US
    (&["virginia"], &[95, 89, 87, 79, 74, 94, 99, 96, 101, 95, 98]),
    // Canada Central
    (&["toronto"], &[99, 89, 93, 81, 78, 100, 98, 98, 108, 101, 106, 23]),
    // North Central US
    (&["chicago", "illinois"], &[111, 106, 103, 97, 92, 113, 115, 112, 119, 112, 118, 24, 19]),
    // Central US
    (&["iowa"], &[122, 118, 117, 108, 104, 123, 125, 126, 130, 123, 128, 33, 29, 15]),
    // South Central US
    (&["texas"], &[125, 112, 123, 113, 105, 128, 131, 132, 134, 127, 132, 41, 54, 38, 26]),
    // West US
    (&["california"], &[149, 142, 152, 140, 135, 155, 159, 160, 164, 155, 157, 73, 62, 49, 42, 35]),
    // West US 2
    (&["seattle", "oregon"], &[156, 149, 147, 143, 137, 157, 158, 156, 167, 152, 158, 76, 60, 47, 40, 55, 32]),
    // Brazil South
    (&["sao-paulo"], &[197, 190, 191, 181, 175, 195, 201, 203, 203, 196, 200, 121, 132, 139, 149, 139, 174, 180]),
    // UAE North
    (&["dubai"], &[119, 114, 118, 119, 128, 113, 92, 112, 114, 117, 143, 184, 175, 191, 195, 208, 254, 258, 283]),
    // South Africa North
    (&["johannesburg"], &[165, 158, 171, 163, 173, 172, 167, 171, 185, 183, 188, 220, 230, 233, 242, 242, 277, 282, 323, 107]),
    // Central India
    (&["mumbai", "pune"], &[141, 135, 142, 134, 148, 134, 118, 133, 147, 153, 159, 205, 201, 218, 226, 243, 227, 219, 307, 32, 135]),
    // Southeast Asia
    (&["singapore"], &[167, 160, 174, 167, 176, 173, 160, 161, 183, 184, 189, 235, 221, 206, 198, 199, 174, 167, 338, 80, 180, 59]),
    // East Asia
    (&["hong-kong"], &[195, 191, 206, 201, 232, 194, 184, 186, 203, 213, 212, 212, 198, 184, 177, 172, 154, 146, 318, 108, 211, 90, 40]),
    // Korea Central
    (&["seoul"], &[246, 238, 248, 239, 238, 247, 243, 242, 255, 254, 259, 193, 180, 166, 159, 152, 138, 128, 288, 138, 241, 124, 68, 39]),
    // Japan East
    (&["tokyo"], &[235, 228, 238, 229, 229, 239, 235, 234, 248, 245, 251, 172, 157, 144, 137, 129, 110, 103, 265, 148, 248, 127, 74, 49, 31]),
    // Japan West
    (&["osaka"], &[222, 228, 236, 229, 231, 227, 214, 234, 247, 240, 249, 178, 164, 150, 143, 134, 120, 109, 272, 138, 241, 121, 69, 49, 20, 11]),
    // Australia East
    (&["sydney"], &[265, 255, 270, 260, 263, 267, 262, 260, 276, 273, 279, 199, 199, 187, 178, 161, 145, 165, 297, 168, 269, 151, 96, 118, 127, 103, 110]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_region_has_a_round_trip_to_each_other_and_its_names_are_its_own() {
        for (index, (names, to_earlier_ms)) in REGIONS.iter().enumerate() {
            assert_eq!(to_earlier_ms.len(), index, "{names:?}");
            assert!(names.iter().all(|name| position(name) == Some(index)), "{names:?}");
        }
    }

    #[test]
    fn regions_are_found_in_both_orders_and_with_any_separator() {
        assert_eq!(between_regions_ms("frankfurt", "tokyo"), Some(235.0));
        assert_eq!(between_regions_ms("tokyo", "frankfurt"), Some(235.0));
        assert_eq!(between_regions_ms("sao paulo", "hongkong"), Some(318.0));
        assert_eq!(between_regions_ms("dublin", "ireland"), Some(IN_REGION_MS));
        assert_eq!(between_regions_ms("frankfurt", "atlantis"), None);
    }
}
