#include "research/compress/sparse/huffman.h"

#include <algorithm>
#include <iterator>
#include <ranges>

#include "core/base/check.h"

namespace tideline::compression {
namespace {

struct Package {
  std::uint64_t weight = 0;
  std::vector<std::uint32_t> symbols;
};

struct Codeword {
  std::uint32_t symbol = 0;
  int length = 0;
  std::uint64_t bits = 0;
};

std::vector<Codeword> canonical_codewords(std::span<const std::uint64_t> counts, std::span<const int> lengths) {
  std::vector<Codeword> words;
  for (std::uint32_t symbol = 0; symbol < counts.size(); ++symbol)
    if (counts[symbol] > 0) words.push_back({symbol, lengths[symbol]});
  std::ranges::stable_sort(words, {}, &Codeword::length);
  for (std::size_t i = 1; i < words.size(); ++i)
    words[i].bits = (words[i - 1].bits + 1) << (words[i].length - words[i - 1].length);
  return words;
}

}  // namespace

std::vector<int> code_lengths(std::span<const std::uint64_t> counts, int limit) {
  std::vector<Package> leaves;
  for (std::uint32_t symbol = 0; symbol < counts.size(); ++symbol)
    if (counts[symbol] > 0) leaves.push_back({counts[symbol], {symbol}});
  std::vector<int> lengths(counts.size());
  if (leaves.size() < 2) return lengths;
  TIDELINE_CHECK(limit > 0 && limit < 64 && leaves.size() <= std::uint64_t{1} << limit);
  std::ranges::stable_sort(leaves, {}, &Package::weight);
  std::vector<Package> row = leaves;
  for (int level = 1; level < limit; ++level) {
    std::vector<Package> pairs;
    for (std::size_t i = 0; i + 1 < row.size(); i += 2) {
      Package& pair = pairs.emplace_back(std::move(row[i]));
      pair.weight += row[i + 1].weight;
      pair.symbols.insert(pair.symbols.end(), row[i + 1].symbols.begin(), row[i + 1].symbols.end());
    }
    row.clear();
    std::ranges::merge(leaves, pairs, std::back_inserter(row), {}, &Package::weight, &Package::weight);
  }
  for (std::size_t i = 0; i < 2 * leaves.size() - 2; ++i)
    for (const std::uint32_t symbol : row[i].symbols) ++lengths[symbol];
  return lengths;
}

RoundCode make_round_code(std::span<const std::uint64_t> counts, std::span<const int> lengths) {
  TIDELINE_CHECK(counts.size() <= kAlphabetMax && counts.size() == lengths.size());
  RoundCode code{.states = {{}}, .paths = std::vector<std::vector<std::uint32_t>>(counts.size())};
  // Shorter codes come first, so the first code that passes through a state decides its width.
  for (const Codeword& word : canonical_codewords(counts, lengths)) {
    std::uint32_t state = 0;
    for (int left = word.length; left > 0;) {
      if (code.states[state].width == 0) {
        const auto first = static_cast<std::uint32_t>(code.states.size());
        code.states[state] = {.width = left, .first = first};
        for (std::uint32_t child = 0; child < 1U << left; ++child) code.states.push_back({.first = first + child});
      }
      const RoundCode::State& at = code.states[state];
      left -= at.width;
      state = at.first + static_cast<std::uint32_t>((word.bits >> left) & ((1U << at.width) - 1));
      code.paths[word.symbol].push_back(state);
    }
    code.states[state].symbol = word.symbol;
    code.rounds = std::max(code.rounds, code.paths[word.symbol].size());
    code.bits += counts[word.symbol] * static_cast<std::uint64_t>(word.length);
  }
  return code;
}

void append_round(const RoundCode& code, std::span<const std::uint8_t> symbols, std::size_t round, BitStream& stream) {
  for (const std::uint8_t symbol : std::views::reverse(symbols)) {
    const std::vector<std::uint32_t>& path = code.paths[symbol];
    if (round >= path.size()) continue;
    const RoundCode::State& from = code.states[round == 0 ? 0 : path[round - 1]];
    const std::uint32_t shifted = (path[round] - from.first) << (stream.bits % 8);
    const std::size_t byte = stream.bits / 8;
    stream.bits += from.width;
    stream.bytes.resize((stream.bits + 7) / 8);
    stream.bytes[byte] |= static_cast<std::uint8_t>(shifted);
    if (shifted > 0xff) stream.bytes[byte + 1] = static_cast<std::uint8_t>(shifted >> 8);
  }
}

}  // namespace tideline::compression
