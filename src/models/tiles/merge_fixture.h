// Runs a part in tiles, in tiles that share overlaps, or in strips, and merges the pieces. For tests only.
#pragma once

#include <map>

#include "models/tiles/overlaps.h"
#include "models/tiles/random_network_fixture.h"
#include "models/tiles/strip_picture.h"
#include "models/tiles/tiles.h"

namespace tideline {

inline Tensor run_tiles(Engine& engine, const TiledPart& part, std::span<const std::byte> picture) {
  Tensor merged{.spec = part.output, .data = Buffer(byte_size(part.output.dtype, part.output.shape).value())};
  std::memset(merged.data.data(), 0x7f, merged.data.size());
  const auto session = engine.load_onnx(part.onnx, {});
  EXPECT_TRUE(session) << session.error().message;
  if (!session) return merged;
  for (const Tile& tile : part.tiles)
    place_tile(part, tile, run_all(**session, tile_inputs(part, tile, picture)).front().data.span(), merged.data.span());
  return merged;
}

using Outputs = std::vector<Tensor>;

// Each tile in its turn; of the second colour those whose number `alone` divides compute everything themselves.
inline Tensor merge(Engine& engine, const OverlapTiles& part, std::span<const std::byte> picture, std::size_t alone) {
  const auto session = engine.load_onnx(part.onnx, {});
  EXPECT_TRUE(session) << session.error().message;
  Tensor merged{.spec = part.output, .data = Buffer(byte_size(part.output.dtype, part.output.shape).value())};
  std::memset(merged.data.data(), 0x7f, merged.data.size());
  std::vector<Outputs> made(part.tiles.size());
  for (const bool is_first : {true, false})
    for (std::size_t i = 0; i < part.tiles.size(); ++i) {
      const OverlapTiles::Tile& tile = part.tiles[i];
      if (tile.hands_on != is_first) continue;
      const bool shares = !is_first && i % alone != 0;
      std::array<const Outputs*, 4> from{};
      for (std::size_t side = 0; shares && side < from.size(); ++side)
        if (tile.neighbours[side]) from[side] = &made[*tile.neighbours[side]];
      const auto inputs = overlap_inputs(part, shares ? *tile.sharing : tile.alone, picture, from);
      EXPECT_TRUE(inputs) << inputs.error().message;
      made[i] = run_all(**session, *inputs);
      const Status placed = place_overlap_tile(part, tile, made[i].front(), merged.data.span());
      EXPECT_TRUE(placed) << placed.error().message;
    }
  return merged;
}

inline Tensor empty_strip(const StripPart& part, std::size_t tensor) {
  Tensor strip{.spec = part.tensors[tensor].spec, .data = {}};
  strip.spec.shape[part.axis] = 0;
  return strip;
}

struct Merged {
  Tensor output;
  Bytes border_bytes = 0;
};

// Each node has a map for its memory.
inline Merged run_strips(Engine& engine, const StripPart& part, const std::vector<double>& speeds, const Tensor& picture) {
  Merged merged;
  StripPicture strips(part, speeds, {.spec = picture.spec, .data = Buffer::copy_of(picture.data.span())});
  std::vector<std::map<std::size_t, Tensor>> memory(speeds.size());
  for (std::size_t step = 0; step < part.steps.size(); ++step) {
    const StripStep& asked = part.steps[step];
    const bool is_last = step + 1 == part.steps.size();
    auto session = engine.load_onnx(asked.onnx, {});
    EXPECT_TRUE(session) << session.error().message;
    if (!session) return merged;
    std::vector<std::int64_t> lines(asked.makes.size());
    for (std::size_t node = 0; node < speeds.size(); ++node) {
      if (!strips.has_lines(step, node)) continue;
      std::vector<Tensor> inputs = strips.inputs(step, node);
      std::vector<TensorView> views;
      for (const Tensor& input : inputs) views.push_back(view(input));
      for (const std::size_t kept : asked.kept) {
        const auto [found, is_new] = memory[node].try_emplace(kept);
        if (is_new) found->second = empty_strip(part, kept);
        views.push_back(view(found->second));
      }
      std::vector<RunOutput> outputs((*session)->outputs().size());
      const Status done = (*session)->run(views, outputs, {});
      EXPECT_TRUE(done) << done.error().message;
      if (!done) return merged;
      std::vector<Tensor> made;
      for (const RunOutput& output : outputs) made.push_back({.spec = output.spec, .data = Buffer::copy_of(output.bytes)});
      const Status taken = strips.take(step, node, made);
      EXPECT_TRUE(taken) << taken.error().message;
      for (std::size_t i = 0; i < asked.makes.size(); ++i) {
        Tensor& strip = made[is_last ? i : asked.makes.size() + i];
        EXPECT_EQ(strip.spec.shape[part.axis], strips.lines_of(asked.makes[i], node));
        lines[i] += strip.spec.shape[part.axis];
        if (!is_last) memory[node][asked.makes[i]] = std::move(strip);
      }
    }
    // Each line is made once.
    for (std::size_t i = 0; i < lines.size(); ++i) EXPECT_EQ(lines[i], part.tensors[asked.makes[i]].spec.shape[part.axis]);
  }
  merged.output = strips.output();
  merged.border_bytes = strips.border_bytes();
  return merged;
}

}  // namespace tideline
