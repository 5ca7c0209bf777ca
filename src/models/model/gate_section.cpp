#include "models/model/gate_section.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "models/model/hub_layout.h"

namespace tideline {
namespace {

constexpr std::int64_t kHashBits = 64;  // of a picture

Result<double> read_share(const YamlNode& node, std::string_view what) {
  TIDELINE_TRY(const double value, node.number());
  if (!(value >= 0 && value <= 1)) return node.error(fmt::format("{} must be 0 to 1, found {:g}", what, value));
  return value;
}

Result<std::uint32_t> read_max_age(const YamlNode& node) {
  TIDELINE_TRY(const Millis age, read_time(node, Millis(kMaxAgeDefaultMs)));
  if (!(age >= Millis(1) && age <= Millis(kMaxAgeLimitMs)))
    return node.error(fmt::format("max_age must be 1ms to {}h, as in max_age: 10s", kMaxAgeLimitMs / 3'600'000));
  return static_cast<std::uint32_t>(std::llround(age.count()));
}

std::optional<std::uint32_t> class_number(std::string_view text) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size() || number >= limits::kBoxClassesMax) return std::nullopt;
  return number;
}

Status read_classes(const YamlNode& node, ExitRule& rule) {
  TIDELINE_TRY(const YamlMap map, node.map());
  for (const auto& [key, value] : map.entries()) {
    const auto index = class_number(key);
    if (!index) return value.error("expected a class index, starting at 0, as in classes: {3: 0.2}");
    ExitRule::OfClass one{.index = *index};
    TIDELINE_TRY(one.threshold, read_share(value, "a threshold"));
    rule.classes.push_back(one);
  }
  return {};
}

Result<GateSection> read_exit(const YamlNode& output, const YamlNode& item, YamlMap& map) {
  ExitGate gate;
  TIDELINE_TRY(gate.output, output.text());
  if (gate.output.empty() || gate.output.size() > limits::kNameBytesMax)
    return output.error("the name of an output is missing or too long");
  std::size_t found = 0;
  for (const ExitMeasure measure : {ExitMeasure::kEntropy, ExitMeasure::kMargin, ExitMeasure::kProbability}) {
    const YamlNode threshold = map.optional(to_string(measure));
    if (!threshold.present()) continue;
    ++found;
    gate.rule.measure = measure;
    TIDELINE_TRY(gate.rule.threshold, read_share(threshold, "a threshold"));
  }
  const YamlNode classes = map.optional("classes");
  const YamlNode share = map.optional("share");
  TIDELINE_CHECK_OK(map.finish());
  if (found != 1) return item.error("an exit needs exactly one criterion: entropy, margin or probability, as in entropy: 0.5");
  if (classes.present()) TIDELINE_CHECK_OK(read_classes(classes, gate.rule));
  if (share.present()) {
    TIDELINE_TRY(gate.share, read_share(share, "a share of all requests"));
  }
  return GateSection(std::move(gate));
}

Result<std::string> read_shared_name(const YamlNode& node, bool is_of_features) {
  if (!is_of_features)
    return node.error(
        "a picture cache stays at its source and cannot be shared: use a feature cache, as in {cache: features, at: resize, "
        "shared: lobby}");
  TIDELINE_TRY(std::string name, node.text());
  // `shared: false` must not share under the name "false".
  const std::string word = lower_case(name);
  for (const std::string_view flag : {"true", "false", "yes", "no", "on", "off", "none", "null", "0"})
    if (word == flag) return node.error("`shared` takes the cache's name, as in shared: lobby; leave it out for a private cache");
  if (!is_name(name)) return node.error(fmt::format("the name of a shared cache is {}, not '{}'", kNameRule, printable(name)));
  return name;
}

Result<GateSection> read_cache(const YamlNode& key, YamlMap& map) {
  TIDELINE_TRY(const std::string word, key.text());
  const bool is_of_features = word == "features";
  if (word != "picture" && !is_of_features)
    return key.error(fmt::format("a cache key must be `picture` or `features`, not '{}'", printable(word)));
  std::optional<YamlNode> at;
  if (is_of_features) at = map.required("at");
  const YamlNode evict = map.optional("evict");
  const YamlNode distance = map.optional("distance");
  const YamlNode size = map.optional("size");
  const YamlNode max_age = map.optional("max_age");
  const YamlNode check = map.optional("check");
  const YamlNode shared = map.optional("shared");
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(const std::int64_t bits, distance.integer_or(0));
  const std::int64_t most = is_of_features ? kFeatureKeyBits : kHashBits;
  if (bits < 0 || bits > most) return distance.error(fmt::format("a distance must be 0 to {} bits, found {}", most, bits));
  TIDELINE_TRY(const std::int64_t entries, size.integer_or(1000));
  if (entries < 1 || entries > kCacheEntriesMax)
    return size.error(fmt::format("a cache holds 1 to {} results, found {}", kCacheEntriesMax, entries));
  CacheGate gate{.distance = static_cast<std::uint32_t>(bits), .size = static_cast<std::uint32_t>(entries)};
  TIDELINE_TRY(gate.max_age_ms, read_max_age(max_age));
  if (at) {
    TIDELINE_TRY(gate.at, at->text());
    if (gate.at.empty() || gate.at.size() > limits::kNameBytesMax) return at->error("the name of a block is missing or too long");
  }
  if (check.present()) {
    TIDELINE_TRY(gate.check, read_share(check, "a share of the hits"));
  }
  if (shared.present()) {
    TIDELINE_TRY(gate.shared, read_shared_name(shared, is_of_features));
  }
  if (evict.present()) {
    TIDELINE_TRY(const std::string rule, evict.text());
    if (rule != "lru" && rule != "lfu")
      return evict.error("the eviction policy must be `lru` (least recently used) or `lfu` (least frequently used)");
    gate.eviction = rule == "lfu" ? Eviction::kLfu : Eviction::kLru;
  }
  return GateSection(gate);
}

Result<std::string> read_file_name(const YamlNode& node) {
  TIDELINE_TRY(std::string name, node.text());
  if (name.empty() || name.size() > limits::kNameBytesMax) return node.error("the name of a file is missing or too long");
  return name;
}

Result<GateSection> read_model_filter(const YamlNode& key, YamlMap& map) {
  ModelGate gate;
  TIDELINE_TRY(gate.name, read_file_name(key));
  gate.file = gate.name;
  const YamlNode config = map.optional("config");
  const YamlNode no = map.optional("no");
  const YamlNode yes = map.optional("yes");
  const YamlNode looked_for = map.optional("class");
  const YamlNode check = map.optional("check");
  TIDELINE_CHECK_OK(map.finish());
  if (config.present()) {
    TIDELINE_TRY(gate.config, read_file_name(config));
  }
  if (no.present()) {
    TIDELINE_TRY(gate.no, read_share(no, "a probability"));
  }
  if (yes.present()) {
    TIDELINE_TRY(gate.yes, read_share(yes, "a probability"));
  }
  if (!gate.no && !gate.yes)
    return key.error(
        "the filter has no threshold: set the probability up to which it decides no, or from which it decides yes, as in no: "
        "0.05, yes: 0.95");
  if (gate.no && gate.yes && *gate.no >= *gate.yes)
    return no.error(fmt::format("`no` must be below `yes`: a probability of {:g} would match both", *gate.yes));
  TIDELINE_TRY(const std::int64_t index, looked_for.integer_or(1));
  if (index < 0 || index >= std::int64_t{limits::kBoxClassesMax})
    return looked_for.error("expected a class index, starting at 0, as in class: 3");
  gate.looked_for = static_cast<std::uint32_t>(index);
  if (check.present()) {
    TIDELINE_TRY(gate.check, read_share(check, "a share of the results"));
  }
  return GateSection(std::move(gate));
}

Result<GateSection> read_motion_filter(YamlMap& map) {
  const YamlNode least = map.optional("least");
  const YamlNode cells = map.optional("cells");
  const YamlNode threshold = map.optional("threshold");
  const YamlNode max_age = map.optional("max_age");
  TIDELINE_CHECK_OK(map.finish());
  MotionGate gate;
  TIDELINE_TRY(gate.max_age_ms, read_max_age(max_age));
  if (least.present()) {
    TIDELINE_TRY(gate.least, read_share(least, "a difference"));
    if (!cells.present() && !threshold.present()) return GateSection(gate);
  }
  constexpr std::int64_t kCells = std::int64_t{kMotionGridSide} * kMotionGridSide;
  TIDELINE_TRY(const std::int64_t count, cells.integer_or(kMotionCellsDefault));
  if (count < 1 || count > kCells) return cells.error(fmt::format("a region has 1 to {} cells, found {}", kCells, count));
  TIDELINE_TRY(const std::int64_t levels, threshold.integer_or(kMotionThresholdDefault));
  if (levels < 1 || levels > 255) return threshold.error(fmt::format("the threshold must be 1 to 255 levels, found {}", levels));
  gate.cells = static_cast<std::uint16_t>(count);
  gate.threshold = static_cast<std::uint8_t>(levels);
  return GateSection(gate);
}

Result<GateSection> read_silence_filter(YamlMap& map) {
  const YamlNode threshold = map.optional("threshold");
  const YamlNode hold = map.optional("hold");
  TIDELINE_CHECK_OK(map.finish());
  SilenceGate gate;
  TIDELINE_TRY(gate.threshold_dbfs, threshold.number_or(gate.threshold_dbfs));
  if (gate.threshold_dbfs < -150 || gate.threshold_dbfs >= 0)
    return threshold.error(
        fmt::format("expected a level in dBFS from -150 to below 0, such as -50; found {:g}", gate.threshold_dbfs));
  if (const auto text = hold.text())
    if (const auto clear = parse_latency(*text); !clear) return hold.error(clear.error().message);
  TIDELINE_TRY(const Millis time, read_time(hold, Millis(gate.hold_ms)));
  if (!(time >= Millis(0) && time <= std::chrono::hours(1))) return hold.error("hold must be 0s to 1h, as in hold: 500ms");
  gate.hold_ms = static_cast<std::uint32_t>(std::llround(time.count()));
  return GateSection(gate);
}

Result<GateSection> read_filter(const YamlNode& key, YamlMap& map) {
  TIDELINE_TRY(const std::string word, key.text());
  if (word.ends_with(".onnx") || word.starts_with(kHubPrefix)) return read_model_filter(key, map);
  if (word == "silence") return read_silence_filter(map);
  if (word != "motion")
    return key.error(fmt::format("a filter must be `motion`, `silence` or an ONNX file, not '{}'", printable(word)));
  return read_motion_filter(map);
}

Result<GateSection> read_gate(const YamlNode& item) {
  TIDELINE_TRY(YamlMap map, item.map());
  const YamlNode exit = map.optional("exit");
  const YamlNode cache = map.optional("cache");
  const YamlNode filter = map.optional("filter");
  if ((exit.present() ? 1 : 0) + (cache.present() ? 1 : 0) + (filter.present() ? 1 : 0) != 1)
    return item.error(
        "a gate is one of: exit: OUTPUT, cache: picture, cache: features, filter: motion, filter: silence, filter: FILE.onnx");
  if (exit.present()) return read_exit(exit, item, map);
  return cache.present() ? read_cache(cache, map) : read_filter(filter, map);
}

}  // namespace

bool stands_at_source(const GateSection& gate) {
  const auto* cache = std::get_if<CacheGate>(&gate);
  return cache != nullptr ? cache->at.empty() : !std::holds_alternative<ExitGate>(gate);
}

bool is_shared_cache(const GateSection& gate) {
  const auto* cache = std::get_if<CacheGate>(&gate);
  return cache != nullptr && !cache->shared.empty();
}

std::string name_of(const GateSection& gate) {
  if (const auto* exit = std::get_if<ExitGate>(&gate)) return exit->output;
  if (const auto* model = std::get_if<ModelGate>(&gate)) return "filter " + model->name;
  if (std::holds_alternative<SilenceGate>(gate)) return "filter silence";
  const auto* cache = std::get_if<CacheGate>(&gate);
  if (cache == nullptr) return "filter motion";
  return cache->at.empty() ? "cache picture" : "cache features at " + cache->at;
}

Result<std::vector<GateSection>> read_gates(const YamlNode& node) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty()) return node.error("an empty list: remove gates, or name one, as in {exit: exit1, entropy: 0.5}");
  if (items.size() > limits::kExitsMax) return node.error(fmt::format("more than {} gates", limits::kExitsMax));
  std::vector<GateSection> gates;
  double leave = 0;
  for (const YamlNode& item : items) {
    TIDELINE_TRY(GateSection gate, read_gate(item));
    const std::string name = name_of(gate);
    const auto is_same = [&](const GateSection& other) { return other.index() == gate.index() && name_of(other) == name; };
    if (std::any_of(gates.begin(), gates.end(), is_same))
      return item.error(fmt::format("the gate '{}' appears twice", printable(name)));
    if (const auto* exit = std::get_if<ExitGate>(&gate)) leave += exit->share.value_or(0);
    constexpr double kRounded = 1e-3;  // three digits of each are enough
    if (leave > 1 + kRounded)
      return item.error(fmt::format(
          "the shares of the exits add up to {:g}: each is a share of all requests, so the sum must be at most 1", leave));
    gates.push_back(std::move(gate));
  }
  return gates;
}

}  // namespace tideline
