#include "models/signal/signal_section.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/signal/channel_mix.h"
#include "models/signal/sound_features.h"

namespace tideline {
namespace {

// The words of the file format; the position is the enumerator's number.
constexpr std::array<std::string_view, 2> kSignalTypes{"series", "sound"};
constexpr std::array<std::string_view, 3> kSignalLayouts{"nlc", "ncl", "flat"};
constexpr std::array<std::string_view, 3> kCrops{"none", "start", "centre"};
constexpr std::array<std::string_view, 2> kFeatureTypes{"log-mel", "mfcc"};
constexpr std::array<std::string_view, 5> kTapers{"povey", "hanning", "hamming", "blackman", "rectangular"};

// These bound the work of one request to a few seconds. Half a minute of speech has 3,000 frames of 400 samples and 128 bins.
constexpr std::uint32_t kFrameSamplesMax = 1U << 15, kMelBinsMax = 512;
constexpr std::uint64_t kFramedSamplesMax = 1U << 26, kMelValuesMax = 1U << 22;
constexpr double kMagnitudeMax = 1e30;  // leaves a float room for the arithmetic

template <typename Enum>
Status read_choice(const YamlNode& node, std::span<const std::string_view> words, Enum& value) {
  if (!node.present()) return {};
  TIDELINE_TRY(const std::string word, node.text());
  const auto found = std::ranges::find(words, word);
  if (found == words.end()) return node.error(fmt::format("expected {}, found '{}'", fmt::join(words, ", "), printable(word)));
  value = static_cast<Enum>(found - words.begin());
  return {};
}

Result<double> read_between(const YamlNode& node, double min, double max) {
  TIDELINE_TRY(const double value, node.number());
  if (value < min || value > max) return node.error(fmt::format("expected {:g} to {:g}, found {:g}", min, max, value));
  return value;
}

// These two keep `value` if the key is absent.
Status read_float(const YamlNode& node, float min, float max, float& value) {
  if (!node.present()) return {};
  TIDELINE_TRY(const double number, read_between(node, min, max));
  value = static_cast<float>(number);
  return {};
}

Status read_count(const YamlNode& node, std::uint32_t max, std::uint32_t& value) {
  TIDELINE_TRY(const std::int64_t count, node.integer_or(value));
  if (count < 1 || count > max) return node.error(fmt::format("expected 1 to {}, found {}", max, count));
  value = static_cast<std::uint32_t>(count);
  return {};
}

// A number of samples, or a duration.
Result<std::uint32_t> read_samples(const YamlNode& node, double rate, std::uint32_t min, std::uint32_t max) {
  double samples = 0;
  if (const auto count = node.integer()) {
    samples = static_cast<double>(*count);
  } else {
    TIDELINE_TRY(const std::string text, node.text());
    const auto duration = node.duration_or(Millis(0));
    if (!duration)
      return node.error(fmt::format("expected a number of samples or a duration such as 500ms, found '{}'", printable(text)));
    if (rate == 0) return node.error("a duration needs `rate`, the readings a second; or give the number of readings");
    // Rounded down, as Kaldi does; the margin keeps 0.29s at 100 Hz from becoming 28.
    samples = std::floor(duration->count() * rate / 1000 + 1e-6);
  }
  if (!(samples >= min && samples <= max))
    return node.error(fmt::format("expected {} to {} samples, found {:.0f}", min, max, samples));
  return static_cast<std::uint32_t>(samples);
}

Status read_window(const YamlNode& node, SignalSection& section) {
  TIDELINE_TRY(YamlMap map, node.map());
  const YamlNode length = map.required("length"), hop = map.optional("hop"), context = map.optional("context");
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(section.length, read_samples(length, section.rate, 1, kSignalValuesMax));
  section.hop = section.length;
  if (hop.present()) {
    TIDELINE_TRY(section.hop, read_samples(hop, section.rate, 1, kSignalValuesMax));
  }
  if (!context.present()) return {};
  if (!section.is_sound()) return context.error("only sound has a context: make the window longer instead");
  TIDELINE_TRY(section.context, read_samples(context, section.rate, 0, kSignalValuesMax - section.length));
  return {};
}

Status read_cepstrum(const YamlNode& node, YamlMap& map, SoundFeatures& features) {
  const YamlNode coefficients = map.optional("coefficients"), lifter = map.optional("lifter"), energy = map.optional("energy");
  if (features.type != FeatureType::kMfcc) {
    for (const YamlNode* key : {&coefficients, &lifter, &energy})
      if (key->present()) return key->error("only `type: mfcc` has this setting");
    return {};
  }
  TIDELINE_CHECK_OK(read_count(coefficients, kMelBinsMax, features.coefficients));
  if (features.coefficients > features.bins)
    return node.error(fmt::format("{} coefficients need at least as many bins, found {}", features.coefficients, features.bins));
  TIDELINE_CHECK_OK(read_float(lifter, 0, 1000, features.lifter));
  TIDELINE_TRY(features.energy, energy.boolean_or(features.energy));
  return {};
}

Result<SoundFeatures> read_features(const YamlNode& node, const SignalSection& section) {
  TIDELINE_TRY(YamlMap map, node.map());
  SoundFeatures features{.frame = section.sound_rate() / 40, .step = section.sound_rate() / 100};  // 25 ms and 10 ms
  const YamlNode type = map.optional("type");
  if (!type.present()) return node.error("set the features' `type`: log-mel or mfcc");
  TIDELINE_CHECK_OK(read_choice(type, kFeatureTypes, features.type));
  if (const YamlNode frame = map.optional("frame"); frame.present()) {
    TIDELINE_TRY(features.frame, read_samples(frame, section.rate, 4, kFrameSamplesMax));
  }
  if (const YamlNode step = map.optional("step"); step.present()) {
    TIDELINE_TRY(features.step, read_samples(step, section.rate, 1, kFrameSamplesMax));
  }
  TIDELINE_CHECK_OK(read_count(map.optional("bins"), kMelBinsMax, features.bins));
  const auto nyquist = static_cast<float>(section.rate / 2);
  TIDELINE_CHECK_OK(read_float(map.optional("low"), 0, nyquist, features.low_hz));
  TIDELINE_CHECK_OK(read_float(map.optional("high"), -nyquist, nyquist, features.high_hz));
  if (features.high_hz <= 0) features.high_hz += nyquist;
  TIDELINE_CHECK_OK(read_choice(map.optional("taper"), kTapers, features.taper));
  TIDELINE_CHECK_OK(read_float(map.optional("preemphasis"), 0, 1, features.preemphasis));
  TIDELINE_TRY(features.remove_dc, map.optional("remove_dc").boolean_or(features.remove_dc));
  TIDELINE_TRY(features.snip_edges, map.optional("snip_edges").boolean_or(features.snip_edges));
  TIDELINE_CHECK_OK(read_cepstrum(node, map, features));
  TIDELINE_CHECK_OK(map.finish());
  if (features.high_hz - features.low_hz < 1)
    return node.error(fmt::format("`low` must be below `high`, found {:g} and {:g} Hz", features.low_hz, features.high_hz));
  const std::uint64_t frames = feature_frames(features, section.samples());
  if (features.frame > section.samples() || frames == 0)
    return node.error(fmt::format("frames of {} samples every {} do not fit into the window of {}", features.frame, features.step,
                                  section.samples()));
  if (frames * fft_size(features) > kFramedSamplesMax || frames * features.bins > kMelValuesMax)
    return node.error(fmt::format("{} frames are too many for one request: shorten the window, or lengthen `step`", frames));
  return features;
}

Status read_fields(const YamlNode& node, SignalSection& section) {
  if (!node.present()) return {};
  const auto names = node.list();
  if (!names) {
    if (!node.integer()) return node.error("expected a list of names such as [x, y, z], or their number");
    return read_count(node, kSignalFieldsMax, section.fields);
  }
  if (names->empty() || names->size() > kSignalFieldsMax)
    return node.error(fmt::format("expected 1 to {} fields, found {}", kSignalFieldsMax, names->size()));
  for (const YamlNode& item : *names) {
    TIDELINE_TRY(std::string name, item.text());
    if (name.empty() || name.size() > limits::kNameBytesMax) return item.error("the name of a field is missing or too long");
    if (std::ranges::count(section.field_names, name) > 0)
      return item.error(fmt::format("the field '{}' appears twice", printable(name)));
    section.field_names.push_back(std::move(name));
  }
  section.fields = static_cast<std::uint32_t>(names->size());
  return {};
}

Result<FieldRange> read_range(const YamlNode& node) {
  TIDELINE_TRY(const std::vector<YamlNode> ends, node.list());
  if (ends.size() != 2) return node.error("expected [lowest, highest], as in [-20, 20]");
  FieldRange range;
  TIDELINE_TRY(range.min, ends[0].number());
  TIDELINE_TRY(range.max, ends[1].number());
  if (range.min >= range.max) return node.error("expected [lowest, highest]: the first number must be below the second");
  return range;
}

Status read_ranges(const YamlNode& node, SignalSection& section) {
  if (!node.present()) return {};
  const auto by_name = node.map();
  if (!by_name) {
    TIDELINE_TRY(section.ranges.emplace_back(), read_range(node));
    return {};
  }
  const std::vector<std::string>& names = section.field_names;
  section.ranges.resize(names.size());
  for (const auto& [name, value] : by_name->entries()) {
    const auto field = std::ranges::find(names, name);
    if (field == names.end()) return value.error(fmt::format("'{}' is not listed in `fields`", printable(name)));
    TIDELINE_TRY(section.ranges[static_cast<std::size_t>(field - names.begin())], read_range(value));
  }
  return {};
}

// One number for all columns, or one for each. A list tells how many fields there are, if nothing else has.
Status read_per_column(const YamlNode& node, double min, SignalSection& section, std::vector<float>& values) {
  if (!node.present()) return {};
  std::vector<YamlNode> items{node};
  if (auto list = node.list()) items = std::move(*list);
  if (section.fields == 0 && items.size() > 1 && items.size() <= kSignalFieldsMax)
    section.fields = static_cast<std::uint32_t>(items.size());
  if (items.empty() || (items.size() != 1 && items.size() != section.columns()))
    return node.error(fmt::format("expected one number, or one for each of the {} {}; found {}", section.columns(),
                                  section.features ? "features" : "fields", items.size()));
  values.assign(items.size(), 0);
  for (std::size_t i = 0; i < items.size(); ++i)
    TIDELINE_CHECK_OK(read_float(items[i], static_cast<float>(min), static_cast<float>(kMagnitudeMax), values[i]));
  return {};
}

Status read_signal_keys(const YamlNode& node, YamlMap& map, SignalSection& section) {
  TIDELINE_CHECK_OK(read_choice(map.optional("type"), kSignalTypes, section.type));
  const YamlNode tensor = map.optional("tensor"), rate = map.optional("rate"), window = map.required("window");
  const YamlNode fields = map.optional("fields"), range = map.optional("range");
  const YamlNode features = map.optional("features"), crop = map.optional("crop"), scale = map.optional("scale");
  const YamlNode channel = map.optional("channel");
  const YamlNode mean = map.optional("mean"), deviation = map.optional("std"), layout = map.optional("layout");
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(section.tensor, tensor.text_or(""));
  if (section.tensor.size() > limits::kNameBytesMax || !is_utf8(section.tensor))
    return tensor.error("the tensor's name is too long or not UTF-8");
  for (const YamlNode* key : {&features, &crop, &scale, &channel})
    if (key->present() && !section.is_sound()) return key->error("only sound has this setting: add `type: sound`");
  for (const YamlNode* key : {&fields, &range})
    if (key->present() && section.is_sound()) return key->error("only a series has this setting; sound has `channel`");
  if (section.is_sound()) {
    if (!rate.present()) return node.error("sound needs the model's sample rate, as in rate: 16000");
    TIDELINE_TRY(section.rate, read_between(rate, kSoundRateMin, kSoundRateMax));
    if (section.rate != std::floor(section.rate)) return rate.error("expected a whole number of samples a second");
    section.fields = 1;
  } else if (rate.present()) {
    TIDELINE_TRY(section.rate, read_between(rate, 1e-9, 1e9));
  }
  TIDELINE_CHECK_OK(read_window(window, section));
  TIDELINE_CHECK_OK(read_fields(fields, section));
  TIDELINE_CHECK_OK(read_ranges(range, section));
  TIDELINE_CHECK_OK(read_choice(crop, kCrops, section.crop));
  if (channel.present()) TIDELINE_CHECK_OK(read_count(channel, kSoundChannelsMax, section.channel));
  TIDELINE_CHECK_OK(read_float(scale, 1e-6F, 65536, section.scale));
  if (features.present()) {
    TIDELINE_TRY(section.features, read_features(features, section));
  }
  TIDELINE_CHECK_OK(read_per_column(mean, -kMagnitudeMax, section, section.mean));
  TIDELINE_CHECK_OK(read_per_column(deviation, 1 / kMagnitudeMax, section, section.std));
  if (std::uint64_t{section.samples()} * section.fields > kSignalValuesMax)
    return window.error(fmt::format("a window holds at most {} values", kSignalValuesMax));
  return read_choice(layout, kSignalLayouts, section.layout);
}

nlohmann::json features_json(const SoundFeatures& features) {
  nlohmann::json json{{"type", kFeatureTypes[static_cast<std::size_t>(features.type)]},
                      {"frame", features.frame},
                      {"step", features.step},
                      {"bins", features.bins},
                      {"low", features.low_hz},
                      {"high", features.high_hz},
                      {"taper", kTapers[static_cast<std::size_t>(features.taper)]},
                      {"preemphasis", features.preemphasis},
                      {"remove_dc", features.remove_dc},
                      {"snip_edges", features.snip_edges}};
  if (features.type == FeatureType::kMfcc)
    json.update({{"coefficients", features.coefficients}, {"lifter", features.lifter}, {"energy", features.energy}});
  return json;
}

}  // namespace

bool is_signal_section(const YamlNode& node) {
  auto map = node.map();
  constexpr std::array<std::string_view, 5> kOwnKeys{"window", "type", "fields", "features", "rate"};
  return map && !map->optional("size").present() &&
         std::ranges::any_of(kOwnKeys, [&](std::string_view key) { return map->optional(key).present(); });
}

Result<SignalSection> read_signal_section(const YamlNode& node) {
  TIDELINE_TRY(YamlMap map, node.map());
  SignalSection section;
  TIDELINE_CHECK_OK(read_signal_keys(node, map, section));
  return section;
}

std::string write_signal_section(const SignalSection& section) {
  nlohmann::json json{{"type", kSignalTypes[static_cast<std::size_t>(section.type)]},
                      {"window", {{"length", section.length}, {"hop", section.hop}}},
                      {"mean", section.mean},
                      {"std", section.std},
                      {"layout", kSignalLayouts[static_cast<std::size_t>(section.layout)]}};
  if (!section.tensor.empty()) json["tensor"] = section.tensor;
  if (section.rate > 0) json["rate"] = section.rate;
  if (section.context > 0) json["window"]["context"] = section.context;
  if (section.is_sound()) {
    json["crop"] = kCrops[static_cast<std::size_t>(section.crop)];
    json["scale"] = section.scale;
    if (section.channel > 0) json["channel"] = section.channel;
    if (section.features) json["features"] = features_json(*section.features);
  } else if (!section.field_names.empty()) {
    json["fields"] = section.field_names;
  } else if (section.fields > 0) {
    json["fields"] = section.fields;
  }
  for (std::size_t i = 0; i < section.ranges.size(); ++i)
    if (const auto& range = section.ranges[i])
      (section.ranges.size() == 1 ? json["range"] : json["range"][section.field_names[i]]) = {range->min, range->max};
  if (!section.shape.empty()) {
    json["dtype"] = to_string(section.dtype);
    json["shape"] = section.shape;
  }
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string write_signal_steps(const SignalSection& section) {
  SignalSection steps = section;
  steps.hop = steps.length;
  steps.field_names.clear();
  steps.ranges.clear();
  if (!steps.is_sound()) steps.rate = 0;
  return write_signal_section(steps);
}

Result<SignalSection> parse_signal_section_json(std::string_view json) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(json, "signal section"));
  TIDELINE_TRY(YamlMap map, root.map());
  TensorSpec input;
  TIDELINE_TRY(const std::string dtype, map.required("dtype").text());
  input.dtype = dtype_from(dtype);
  TIDELINE_TRY(const std::vector<YamlNode> dims, map.required("shape").list());
  if (dims.empty() || dims.size() > limits::kTensorRankMax) return root.error("the shape has no or too many dimensions");
  for (const YamlNode& dim : dims) {
    std::uint32_t size = 0;
    TIDELINE_CHECK_OK(read_count(dim, kSignalValuesMax, size));
    input.shape.push_back(size);
  }
  SignalSection section;
  TIDELINE_CHECK_OK(read_signal_keys(root, map, section));
  input.name = section.tensor;
  return fit_signal(std::move(section), input);
}

}  // namespace tideline
