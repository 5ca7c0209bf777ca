// The gates of model.yaml: what may answer a request before the whole model has run. docs/guides/less-work.md has the rules.
//
//   gates:
//     - {exit: exit1, entropy: 0.5}
//     - {cache: picture, distance: 4, size: 1000, check: 0.02}
//     - {cache: features, at: conv3, distance: 8, evict: lfu, shared: lobby}
//     - {filter: motion, cells: 3, threshold: 6, max_age: 10s}
//     - {filter: silence, threshold: -50, hold: 500ms}
//     - {filter: seen.onnx, no: 0.05, yes: 0.95}
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/base/cache_rules.h"
#include "core/base/result.h"
#include "core/base/yaml.h"
#include "models/model/exit_rule.h"

namespace tideline {

// An early output of the model that decides for itself.
struct ExitGate {
  std::string output;
  ExitRule rule;
  std::optional<double> share = {};  // of all requests, those that leave here, as somebody has measured; for plans
  bool operator==(const ExitGate&) const = default;
};

// The answer to an earlier picture, where that looked the same, or where the blocks up to a cut made the same of it.
struct CacheGate {
  std::string at;              // the cut, as a file names it; empty: the picture itself is looked at
  std::uint32_t distance = 0;  // the most bits in which the keys of two pictures may differ: 0 to 64, of features to 256
  std::uint32_t size = 0;      // answers that are kept
  double check = 0;            // the share of hits that are computed all the same, to count the wrong ones
  Eviction eviction = Eviction::kLru;
  std::uint32_t max_age_ms = kMaxAgeDefaultMs;
  std::string shared = {};  // of features: the name under which callers share it; empty: it is private
  bool operator==(const CacheGate&) const = default;
};

// Repeats the last result while nothing moves. It has one or both measures; a frame is sent when either detects motion.
struct MotionGate {
  std::optional<double> least = {};  // the mean squared difference to the last frame sent (0 to 1) that counts as motion
  std::uint16_t cells = 0;           // the smallest region of changed cells that counts as motion; 0: regions are not examined
  std::uint8_t threshold = kMotionThresholdDefault;  // levels (of 255) by which a changed cell differs
  std::uint32_t max_age_ms = kMaxAgeDefaultMs;
  bool operator==(const MotionGate&) const = default;
};

// A small model that has learnt to tell whether a picture has something in it, in front of the large one.
struct ModelGate {
  std::string name;              // as the file has it
  std::string file;              // an ONNX file; relative to model.yaml until that has been read
  std::string config;            // its own model.yaml; empty: it reads pictures as the large model does
  std::optional<double> no;      // with at most this probability there is nothing; nothing: it never says so
  std::optional<double> yes;     // with at least this one there is
  std::uint32_t looked_for = 1;  // the class whose probability that is
  double check = 0;              // the share of its answers that are computed all the same
  bool operator==(const ModelGate&) const = default;
};

// Keeps a sound model idle while its source is silent.
struct SilenceGate {
  double threshold_dbfs = -50;  // a window is silent when 20 log10 of its RMS, with full scale 1, is below this
  std::uint32_t hold_ms = 500;  // windows are still sent for this much sound after the last one that was not silent
  bool operator==(const SilenceGate&) const = default;
};

using GateSection = std::variant<ExitGate, CacheGate, MotionGate, ModelGate, SilenceGate>;
// Whether it looks at pictures where they come from; the others stand among the blocks.
bool stands_at_source(const GateSection& gate);
bool is_shared_cache(const GateSection& gate);
// What reports call it: the exit's output, "cache picture", "cache features at conv3", "filter motion", "filter seen.onnx".
std::string name_of(const GateSection& gate);

// The list `gates`, in its order. Each exit once, and of the others one of a kind. kInvalidArgument names file, line and column.
Result<std::vector<GateSection>> read_gates(const YamlNode& node);

}  // namespace tideline
