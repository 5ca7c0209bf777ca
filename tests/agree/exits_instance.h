// Random profiles with early exits on random clusters. Numbers are binary fractions.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <random>
#include <vector>

#include <fmt/format.h>

#include "planning/planner/planner.h"

namespace tideline {

struct ExitsInstance {
  Cluster cluster;
  std::vector<Profile> profiles;  // with exits

  PlanRequest request(const Question& question) const {
    PlanRequest request{.cost = {.cluster = &cluster, .hop_overhead = Millis{0.25}}, .question = question};
    for (const Profile& profile : profiles) request.cost.profiles.push_back(&profile);
    return request;
  }
  std::size_t endings() const { return 1 + profiles[0].exits.size(); }
  double accuracy(std::size_t ending) const {
    return ending == 0 ? profiles[0].accuracy : profiles[0].exits[ending - 1].accuracy;
  }

  // One ending alone: as if the model had no other.
  ExitsInstance at(std::size_t ending) const {
    ExitsInstance alone{.cluster = cluster, .profiles = {}};
    for (const Profile& profile : profiles) {
      Profile own = profile;
      own.exits.clear();
      if (ending > 0) {
        const ExitProfile& exit = profile.exits[ending - 1];
        own.accuracy = exit.accuracy;
        own.chain_sha256 = exit.chain_sha256;
        own.blocks.erase(own.blocks.begin() + exit.after, own.blocks.end());
        own.cuts.erase(own.cuts.begin() + exit.after, own.cuts.end());
        for (const BlockProfile& block : exit.blocks) own.blocks.push_back(block);
        for (const CutProfile& cut : exit.cuts) own.cuts.push_back(cut);
        own.codecs = exit.codecs;
      }
      alone.profiles.push_back(std::move(own));
    }
    return alone;
  }
};

struct ExitsGenerator {
  std::mt19937_64 random;
  std::uint32_t below(std::uint32_t limit) { return static_cast<std::uint32_t>(random() % limit); }
  double bandwidth() {
    constexpr std::array kExact{500.0, 1000.0, 2000.0, 4000.0, 8000.0};
    return kExact[below(5)];
  }
  double accuracy() { return (32 + below(33)) / 64.0; }

  void link(Cluster& cluster, std::uint32_t from, std::uint32_t to) {
    cluster.links.push_back({.from = NodeId{from},
                             .to = NodeId{to},
                             .bytes_per_s = bandwidth(),
                             .back_bytes_per_s = bandwidth(),
                             .rtt = Millis{2.0 * below(2)},
                             .metered = below(3) > 0});
  }

  BlockProfile block(const char* name, std::uint32_t spread) {
    return {
        .name = name, .time = Millis{2.0 + below(spread)}, .parameter_bytes = 1 + below(10), .activation_bytes = 1 + below(10)};
  }

  // The same exits on every node, with times of its own.
  void add_exits(ExitsInstance& instance, std::uint32_t spread, bool has_corrections) {
    const auto blocks = static_cast<std::uint32_t>(instance.profiles[0].blocks.size());
    const double whole = accuracy();
    for (Profile& profile : instance.profiles) profile.accuracy = whole;
    const std::uint32_t count = 1 + below(3);
    for (std::uint32_t e = 0; e < count; ++e) {
      ExitProfile exit{.output = fmt::format("exit{}", e), .accuracy = accuracy(), .chain_sha256 = sha256(fmt::format("e{}", e))};
      exit.after = below(blocks + 1);
      const std::uint32_t tail = exit.after == 0 ? 1 + below(2) : below(3);
      std::vector<Bytes> bytes;
      for (std::uint32_t k = 0; k < tail; ++k) bytes.push_back(below(k + 1 == tail ? 3 : spread));
      const Bytes own = below(3);
      for (Profile& profile : instance.profiles) {
        ExitProfile mine = exit;
        for (std::uint32_t k = 0; k < tail; ++k) mine.blocks.push_back(block(k == 0 ? "head" : "step", 1 + spread / 2));
        mine.cuts.push_back(profile.cuts[exit.after]);
        if (tail == 0) mine.cuts[0].bytes = own;
        if (tail > 0 && has_corrections && exit.after > 0) mine.cuts[0].start = Millis{below(3) - 1.0};
        for (std::uint32_t k = 0; k < tail; ++k) mine.cuts.push_back({.bytes = bytes[k]});
        profile.exits.push_back(std::move(mine));
      }
    }
  }

  CodecProfile codec(const char* name, const Profile& of, bool is_lossy) {
    CodecProfile codec{.name = name};
    for (const CutProfile& cut : of.cuts) {
      codec.bytes.push_back(static_cast<Bytes>(cut.bytes / (is_lossy ? 4 : 2)));
      codec.encode.push_back(Millis{below(3) / 4.0});
      codec.decode.push_back(Millis{below(3) / 4.0});
      const double error = is_lossy ? below(4) / 64.0 : 0;
      codec.max_abs_error.push_back(error);
      codec.max_rel_error.push_back(error);
      codec.rms_rel_error.push_back(error);
      codec.top1_agreement.push_back(is_lossy ? 1 - below(6) / 64.0 : 1);
    }
    return codec;
  }

  // Measured on each ending's chain, so that losses are those of its own answer.
  void add_codecs(ExitsInstance& instance) {
    for (Profile& profile : instance.profiles) {
      for (ExitProfile& exit : profile.exits) {
        const Profile there = at_exit(profile, exit.output).value();
        exit.codecs = {codec("raw+lz4", there, false), codec("int8c", there, true)};
      }
      profile.codecs = {codec("raw+lz4", profile, false), codec("int8c", profile, true)};
    }
  }

  ExitsInstance instance(std::uint32_t nodes, bool has_memory, bool has_corrections, std::uint32_t shape) {
    ExitsInstance instance;
    const std::uint32_t blocks = 1 + below(4);
    const std::uint32_t spread = 2 + below(16);
    std::vector<Bytes> cut_bytes;
    // The input is often the largest, and the answer the smallest.
    for (std::uint32_t i = 0; i <= blocks; ++i) cut_bytes.push_back(below(i == 0 ? 6 * spread : i == blocks ? 3 : spread));
    const auto correction = [&](bool is_end) { return Millis{is_end || !has_corrections ? 0 : below(3) - 1.0}; };
    for (std::uint32_t j = 0; j < nodes; ++j) {
      Profile profile{.model_sha256 = sha256("m"), .chain_sha256 = sha256("c")};
      for (std::uint32_t i = 0; i < blocks; ++i) profile.blocks.push_back(block("b", spread));
      for (std::uint32_t i = 0; i <= blocks; ++i)
        profile.cuts.push_back({.bytes = cut_bytes[i], .start = correction(i == 0), .end = correction(i == blocks)});
      if (has_corrections) profile.segment_overhead = Millis{1.0 + below(2)};
      instance.profiles.push_back(std::move(profile));
      Node node{.name = fmt::format("n{}", j)};
      if (has_memory && below(3) > 0) node.memory_bytes = 8 + below(40);
      if (j == 0 || below(2) == 0) node.power = Power{1.0 + below(6), 1.0 * below(4), 1.0 * below(4), 0.5 * below(3)};
      if (j == 0 && below(3) > 0) node.slowdown = 2;  // something to send for
      instance.cluster.nodes.push_back(node);
    }
    for (std::uint32_t to = 1; to < nodes; ++to) {
      if (shape == 0) link(instance.cluster, to - 1, to);
      if (shape == 1) link(instance.cluster, below(to), to);
      if (shape == 2 && to + 1 < nodes) link(instance.cluster, 0, to), link(instance.cluster, to, nodes - 1);
    }
    add_exits(instance, spread, has_corrections);
    return instance;
  }
};

}  // namespace tideline
