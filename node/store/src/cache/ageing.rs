//! Decides in which turns the clock hand ages the pages that it passes.
//!
//! A stream of pages that nobody uses again turns the hand quickly. If every turn aged all pages,
//! the stream would push out those that are used often, but less often than the hand passes.

use super::desc::Frequency;

/// The hand leaves warm pages alone while at least one in this many is cold. The cold pages must
/// stay long enough for a second access to warm them.
const COLD_SHARE: u32 = 3;
/// At least one of this many turns ages, so that pages which are no longer used leave in the end.
const TURNS_MAX: u32 = 8;

/// The counts of the current turn.
#[derive(Default)]
pub struct Ageing {
    steps: u32,
    pages: u32,
    cold_pages: u32,
    /// The turns since the last one that aged. 0 if the current one does.
    turns: u32,
}

impl Ageing {
    /// Counts a step of the hand, of which `frames` make a turn.
    pub fn step(&mut self, frames: u32) {
        if self.steps == frames {
            let is_due = self.cold_pages < self.pages.div_ceil(COLD_SHARE) || self.turns + 1 == TURNS_MAX;
            *self = Ageing { turns: if is_due { 0 } else { self.turns + 1 }, ..Ageing::default() };
        }
        self.steps += 1;
    }

    /// Passes a page, and returns whether it was cold already.
    pub fn pass(&mut self, frequency: &Frequency) -> bool {
        let is_cold = if self.turns == 0 { frequency.cool() } else { frequency.warmth() == 0 };
        self.pages += 1;
        self.cold_pages += u32::from(is_cold);
        is_cold
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    const PAGES: u32 = 30;

    /// Returns how many of `turns` turns age, if `warm` pages are used between any two.
    fn ageing_turns(warm: usize, turns: u32) -> u32 {
        let (mut ageing, pages) = (Ageing::default(), [(); PAGES as usize].map(|()| Frequency::default()));
        let turn = |_| {
            pages[..warm].iter().for_each(|page| page.set(1));
            for page in &pages {
                ageing.step(PAGES);
                ageing.pass(page);
            }
            1 - pages[0].warmth()
        };
        (0..turns).map(turn).sum()
    }

    #[test]
    fn every_turn_ages_while_cold_pages_are_scarce() {
        assert_eq!(ageing_turns(21, 4 * TURNS_MAX), 4 * TURNS_MAX);
    }

    #[test]
    fn few_turns_age_while_a_third_of_the_pages_are_cold() {
        assert_eq!(ageing_turns(20, 4 * TURNS_MAX), 4);
    }
}
