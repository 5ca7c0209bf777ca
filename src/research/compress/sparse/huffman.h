// Huffman codes in a layout that tensor operators decode for all symbols at once.
//
// Codes that follow each other must be read one by one. Here the bits are ordered by *round* instead. In a round, each symbol
// reads as many bits as the shortest code below its node of the tree still has, and moves to that descendant. A prefix sum of
// those widths gives every symbol its place in the stream. The stream has exactly the bits of the codes, and a canonical code
// needs few rounds.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace tideline::compression {

// So that no round reads more than a byte.
inline constexpr std::size_t kAlphabetMax = 256;

// The lengths of an optimal prefix code without codes longer than `limit` (package-merge); Huffman's where the limit is not
// reached. 0 for a symbol that does not occur, or that is the only one. REQUIRES: at most 2^limit symbols occur.
std::vector<int> code_lengths(std::span<const std::uint64_t> counts, int limit);

// A canonical prefix code as a table of states. State 0 is the root.
struct RoundCode {
  struct State {
    int width = 0;             // bits read in this state; 0 in a leaf
    std::uint32_t first = 0;   // the next state is `first` plus the bits read; a leaf names itself
    std::uint32_t symbol = 0;  // of a leaf
  };
  std::vector<State> states;
  std::vector<std::vector<std::uint32_t>> paths;  // for each symbol, the states behind the root that lead to it
  std::size_t rounds = 0;
  std::uint64_t bits = 0;  // of the counted symbols
};
// REQUIRES: at most kAlphabetMax counts, not all 0; `lengths` of a prefix code for them.
RoundCode make_round_code(std::span<const std::uint64_t> counts, std::span<const int> lengths);

// Bit 0 is the least significant bit of the first byte.
struct BitStream {
  std::vector<std::uint8_t> bytes;
  std::uint64_t bits = 0;
};
// Appends what the symbols read in one round, last symbol first: a symbol's bits then start at the stream's new length minus the
// inclusive prefix sum of the widths.
void append_round(const RoundCode& code, std::span<const std::uint8_t> symbols, std::size_t round, BitStream& stream);

}  // namespace tideline::compression
