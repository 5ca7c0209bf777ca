// The model.yaml of a reading: every setting that matters with how it was found beside it, and none that has its usual value.
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "models/autoconfig/reading.h"
#include "models/load/class_names.h"
#include "models/stated/alphabet.h"
#include "models/stated/stated_input.h"

namespace tideline {
namespace {

constexpr std::size_t kLineMax = 130;

// Plain where YAML has no other meaning for it.
std::string word(const std::string& text) {
  const auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == ' ' || c == '-' ||
           c == '.';
  };
  const bool is_letter =
      !text.empty() && ((text.front() >= 'a' && text.front() <= 'z') || (text.front() >= 'A' && text.front() <= 'Z'));
  constexpr std::array<std::string_view, 9> kMeanings{"true", "false", "yes", "no", "null", "on", "off", "y", "n"};
  const std::string small = lower_case(text);
  if (is_letter && text.back() != ' ' && std::all_of(text.begin(), text.end(), is_plain) &&
      std::find(kMeanings.begin(), kMeanings.end(), small) == kMeanings.end())
    return text;
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string numbers(const auto& values) { return fmt::format("[{}]", fmt::join(values, ", ")); }

// One number where all channels have the same.
std::string per_channel(const auto& values, std::size_t channels) {
  const auto end = values.begin() + static_cast<std::ptrdiff_t>(channels);
  if (std::all_of(values.begin(), end, [&](const auto& value) { return value == values.front(); }))
    return fmt::format("{}", values.front());
  return fmt::format("[{}]", fmt::join(values.begin(), end, ", "));
}

class Settings {
 public:
  void add(std::string_view key, std::string value) { list_.push_back(fmt::format("{}: {}", key, value)); }
  std::string text() const { return fmt::format("{{{}}}", fmt::join(list_, ", ")); }
  bool empty() const { return list_.empty(); }

 private:
  std::vector<std::string> list_;
};

std::string prior_text(const PriorMap& map) {
  Settings all;
  all.add("cells", numbers(map.cells));
  if (map.step[0] > 0) all.add("step", fmt::format("{}", map.step[0]));
  all.add("min", fmt::format("{}", map.min));
  if (map.max > 0) all.add("max", fmt::format("{}", map.max));
  if (!map.ratios.empty()) all.add("ratios", numbers(map.ratios));
  return all.text();
}

void add_boxes(const OutputStep& step, bool needs_size, Settings& all) {
  all.add("format", std::string(to_string(step.format)));
  all.add("score", fmt::format("{}", step.score));
  if (step.score_margin > 0) all.add("score_margin", fmt::format("{}", step.score_margin));
  if (step.scores != ScoreRule::kAsTheyAre && step.format != BoxFormat::kSsd)
    all.add("scores", step.scores == ScoreRule::kSoftmax ? "softmax" : "sigmoid");
  if (step.scores != ScoreRule::kSoftmax && step.format == BoxFormat::kSsd)
    all.add("scores", step.scores == ScoreRule::kSigmoid ? "sigmoid" : "none");
  if (step.background != Background::kNone) all.add("background", step.background == Background::kFirst ? "first" : "last");
  if (step.has_corners) all.add("corners", "true");
  if (step.format == BoxFormat::kRows && !step.has_objectness) all.add("objectness", "false");
  if (step.classes > 0) all.add("classes", fmt::format("{}", step.classes));
  if (!step.columns.empty()) {
    constexpr std::array<std::string_view, 11> kWords{"x1", "y1", "x2", "y2", "cx", "cy", "w", "h", "score", "class", "\"-\""};
    std::vector<std::string_view> words;
    for (const BoxColumn column : step.columns) words.push_back(kWords.at(static_cast<std::size_t>(column)));
    all.add("columns", numbers(words));
  }
  if (!step.strides.empty()) all.add("strides", numbers(step.strides));
  if (!step.anchors.empty()) {
    std::vector<std::string> lists;
    for (const auto& list : step.anchors) {
      std::vector<std::string> sides;
      for (const auto& side : list) sides.push_back(numbers(side));
      lists.push_back(numbers(sides));
    }
    all.add("anchors", numbers(lists));
  }
  if (step.is_relative) all.add("relative", "true");
  if (needs_size && step.size[0] > 0) all.add("size", numbers(step.size));
  if (!step.priors.empty()) {
    std::vector<std::string> maps;
    for (const PriorMap& map : step.priors) maps.push_back(prior_text(map));
    all.add("priors", fmt::format("[\n          {}]", fmt::join(maps, ",\n          ")));
  }
}

// `needs_size`: there is no input section to take it from.
std::string step_text(const OutputStep& step, bool needs_size) {
  Settings all;
  switch (step.kind) {
    case OutputKind::kTopk:
      all.add("k", fmt::format("{}", step.k));
      if (step.score > 0) all.add("score", fmt::format("{}", step.score));
      [[fallthrough]];
    case OutputKind::kSoftmax:
    case OutputKind::kArgmax:
      if (step.axis != -1) all.add("axis", fmt::format("{}", step.axis));
      break;
    case OutputKind::kThreshold: all.add("value", fmt::format("{}", step.value)); break;
    case OutputKind::kBoxes: add_boxes(step, needs_size, all); break;
    case OutputKind::kNms: all.add("iou", fmt::format("{}", step.iou)); break;
    case OutputKind::kTextBoxes:
      all.add("value", fmt::format("{}", step.value));
      all.add("score", fmt::format("{}", step.score));
      break;
    case OutputKind::kCtc:
      if (step.background == Background::kLast) all.add("blank", "last");
      break;
    case OutputKind::kSigmoid: break;
  }
  return all.empty() ? std::string(to_string(step.kind)) : fmt::format("{}: {}", to_string(step.kind), all.text());
}

// Empty for a setting that is none of a series, sound or state.
std::string signal_setting(const ModelConfig& config, std::string_view setting) {
  Settings all;
  std::vector<std::string> items;
  if (setting == "constants") {
    for (const ConstantSection& constant : config.constants)
      all.add(word(constant.input), per_channel(constant.values, constant.values.size()));
    return all.text();
  }
  if (setting == "state") {
    for (const StateSection& state : config.state)
      items.push_back(fmt::format("{{input: {}, output: {}}}", word(state.input), word(state.output)));
    return numbers(items);
  }
  if (!config.signal) return {};
  const SignalSection& signal = *config.signal;
  if (setting == "rate") return fmt::format("{}", signal.rate);
  if (setting == "fields") {
    for (const std::string& name : signal.field_names) items.push_back(word(name));
    return items.empty() ? std::to_string(signal.fields) : numbers(items);
  }
  if (setting == "window") {
    all.add("length", std::to_string(signal.length));
    all.add("hop", std::to_string(signal.hop));
    if (signal.context > 0) all.add("context", std::to_string(signal.context));
  } else if (setting == "features" && signal.features) {
    const bool is_mfcc = signal.features->type == FeatureType::kMfcc;
    all.add("type", is_mfcc ? "mfcc" : "log-mel");
    all.add("bins", std::to_string(signal.features->bins));
    if (is_mfcc) all.add("coefficients", std::to_string(signal.features->coefficients));
    all.add("frame", std::to_string(signal.features->frame));
    all.add("step", std::to_string(signal.features->step));
  }
  return all.empty() ? "" : all.text();
}

class YamlPage {
 public:
  YamlPage(const Reading& reading, const std::string& model) : reading_(reading) {
    const auto outline = model.empty() ? Error() : read_outline(model);
    if (!outline) return;
    stated_ = stated_by(*outline, read_hub_files(model));
    if (!reading.config.input) return;
    const InputGroups stated = stated_input(*outline, stated_), own = groups_of(*reading.config.input);
    for (const char* word : {"size", "resize", "channels", "mean"})
      if (stated.contains(word) && own.contains(word) && stated.at(word) == own.at(word)) from_model_.emplace_back(word);
  }

  std::string write() {
    wrap("# ", fmt::format("{}: {}. Generated by Tideline: 'sure' values come from the model file or its authors; 'guessed' "
                           "values are common defaults, with a way to check them. docs/formats/model.md lists every key.",
                           printable(reading_.model, 400), printable(reading_.what, 400)));
    for (const std::string& note : reading_.notes) wrap("# Note: ", printable(note, 400));
    text_ += "version: 1\n";
    if (reading_.config.input) write_input(*reading_.config.input);
    if (reading_.config.signal) write_signal(*reading_.config.signal);
    if (!reading_.config.state.empty()) add_section("state");
    if (!reading_.config.constants.empty()) add_section("constants");
    if (reading_.config.output) write_output(*reading_.config.output);
    if (!reading_.config.shapes.empty()) {
      remark("shapes", "");
      text_ += "shapes:\n";
      for (const TensorSpec& spec : reading_.config.shapes) {
        std::vector<std::string> dims;
        for (const std::int64_t dim : spec.shape) dims.push_back(dim == kUnknownDim ? word("?") : std::to_string(dim));
        text_ += fmt::format("  {}: {}\n", word(spec.name), numbers(dims));
      }
    }
    return std::move(text_);
  }

 private:
  // In lines of at most kLineMax.
  void wrap(std::string_view begin, std::string_view text) {
    std::string line(begin);
    const std::string further(begin.substr(0, begin.find('#') + 1));
    for (const std::string& part : split(text, ' ')) {
      if (line.size() + part.size() > kLineMax && line.size() > begin.size()) {
        text_ += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
        line = further + " ";
      }
      line += part + " ";
    }
    text_ += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
  }

  // Above the setting, because some of them are long.
  void remark(std::string_view setting, std::string_view indent) {
    for (const Remark& remark : reading_.remarks) {
      if (remark.setting != setting) continue;
      const std::string check = remark.check.empty() ? "" : fmt::format(" To check: {}.", remark.check);
      wrap(fmt::format("{}# ", indent), fmt::format("{}: {}.{}", remark.certainty == Certainty::kSure ? "sure" : "guessed",
                                                    printable(remark.why, 400), printable(check, 400)));
    }
  }
  void add(std::string_view key, const std::string& value, std::string_view about = "") {
    remark(about.empty() ? key : about, "  ");
    text_ += fmt::format("  {}: {}\n", key, value);
  }

  void add_section(std::string_view key) {
    remark(key, "");
    text_ += fmt::format("{}: {}\n", key, setting_text(reading_, key));
  }

  void write_signal(const SignalSection& signal) {
    text_ += "input:\n";
    if (signal.is_sound()) text_ += "  type: sound\n";
    if (!signal.tensor.empty()) add("tensor", word(signal.tensor));
    if (signal.is_sound()) add("rate", setting_text(reading_, "rate"));
    add("window", setting_text(reading_, "window"));
    if (!signal.is_sound()) add("fields", setting_text(reading_, "fields"));
    if (signal.features) add("features", setting_text(reading_, "features"));
    if (signal.layout != SignalLayout::kNlc) add("layout", signal.layout == SignalLayout::kNcl ? "ncl" : "flat");
  }

  bool is_stated(std::string_view word) const { return std::ranges::count(from_model_, word) > 0; }

  void write_input(const InputSection& input) {
    text_ += "input:\n";
    if (!input.tensor.empty()) add("tensor", setting_text(reading_, "tensor"));
    if (input.orientation == Orientation::kExif) text_ += "  orientation: exif\n";
    if (!from_model_.empty()) {
      std::vector<std::string> now;
      for (const std::string& word : from_model_)
        for (const auto& [key, value] : InputKeys(groups_of(input).at(word))) now.push_back(fmt::format("{}: {}", key, value));
      wrap("  # ", fmt::format("Read from the model's files at each load. They now state {}.", fmt::join(now, ", ")));
      text_ += fmt::format("  {}: {}\n", kFromModelKey, numbers(from_model_));
    }
    if (!is_stated("size")) add("size", setting_text(reading_, "size"));
    if (!is_stated("resize")) {
      add("resize", setting_text(reading_, "resize"));
      if (input.crop) text_ += fmt::format("  crop: {}\n", *input.crop);
      if (input.crop_rounding == CropRounding::kEven) text_ += "  crop_rounding: even\n";
      if (input.filter == ResizeFilter::kBicubic) text_ += "  filter: bicubic\n";
    }
    if (input.resize == ResizeMode::kLetterbox) {
      text_ += fmt::format("  pad: {}\n", per_channel(input.pad, input.channel_count()));
      if (input.align == Align::kStart) text_ += "  align: start\n";
    }
    if (!is_stated("channels")) add("channels", setting_text(reading_, "channels"));
    if (!is_stated("mean") && std::any_of(reading_.remarks.begin(), reading_.remarks.end(),
                                          [](const Remark& remark) { return remark.setting == "mean"; })) {
      add("mean", setting_text(reading_, "mean"));
      text_ += fmt::format("  std: {}\n", per_channel(input.std, input.channel_count()));
    }
    add("layout", setting_text(reading_, "layout"));
    if (input.batch > 1) text_ += fmt::format("  batch: {}\n", input.batch);
  }

  void write_output(const OutputSection& output) {
    text_ += "output:\n";
    if (!output.tensors.empty()) {
      std::vector<std::string> names;
      for (const std::string& name : output.tensors) names.push_back(word(name));
      add("tensors", numbers(names));
    }
    if (output.steps.empty()) return;
    remark("steps", "  ");
    text_ += "  steps:\n";
    for (const OutputStep& step : output.steps) text_ += fmt::format("    - {}\n", step_text(step, !reading_.config.input));
    if (output.labels.empty()) return;
    if (output.labels == stated_.labels && has_classes(output.steps))
      return wrap("  # ", fmt::format("The {} class names are read from {} at each load. To change one: rename: {{{}: my name}}",
                                      output.labels.size(), stated_.labels_from, printable(word(output.labels.front()))));
    if (output.labels == stated_alphabet(stated_.hub))
      return wrap("  # ", "The characters are read from vocab.json at each load.");
    remark("labels", "  ");
    std::string line = "  labels: [";
    for (std::size_t i = 0; i < output.labels.size(); ++i) {
      const std::string label = word(output.labels[i]) + (i + 1 < output.labels.size() ? "," : "]");
      if (line.size() + label.size() + 1 > kLineMax && line.size() > 12) {
        text_ += line + "\n";
        line = "           ";
      }
      line += (line.back() == '[' || line.back() == ' ' ? "" : " ") + label;
    }
    text_ += line + "\n";
  }

  const Reading& reading_;
  StatedModel stated_;
  std::vector<std::string> from_model_;
  std::string text_;
};

}  // namespace

std::string setting_text(const Reading& reading, std::string_view setting) {
  if (std::string text = signal_setting(reading.config, setting); !text.empty()) return text;
  if (reading.config.input) {
    const InputSection& input = *reading.config.input;
    constexpr std::array<std::string_view, 3> kResizes{"stretch", "crop", "letterbox"}, kChannels{"rgb", "bgr", "grey"};
    if (setting == "tensor") return word(input.tensor);
    if (setting == "size" && input.follow)
      return fmt::format("{{shortest: {}, multiple: {}, longest: {}}}", input.follow->shortest, input.follow->multiple,
                         input.follow->longest);
    if (setting == "size") return fmt::format("[{}, {}]", input.width, input.height);
    if (setting == "resize") return std::string(kResizes.at(static_cast<std::size_t>(input.resize)));
    if (setting == "channels") return std::string(kChannels.at(static_cast<std::size_t>(input.channels)));
    if (setting == "mean") return per_channel(input.mean, input.channel_count());
    if (setting == "layout") return input.layout == ImageLayout::kNchw ? "nchw" : "nhwc";
  }
  if (!reading.config.output) return {};
  const OutputSection& output = *reading.config.output;
  std::vector<std::string> parts;
  if (setting == "tensors")
    for (const std::string& name : output.tensors) parts.push_back(word(name));
  if (setting == "steps")
    for (const OutputStep& step : output.steps) parts.emplace_back(to_string(step.kind));
  if (setting == "labels") return fmt::format("{} names", output.labels.size());
  return fmt::format("{}", fmt::join(parts, ", "));
}

std::string write_model_yaml(const Reading& reading, const std::string& model) { return YamlPage(reading, model).write(); }

std::string summary(const Reading& reading) {
  if (!reading.config.input) return reading.what;
  const InputSection& input = *reading.config.input;
  constexpr std::array<std::string_view, 3> kFits{"stretched", "centre crop", "letterbox"}, kOrders{"rgb", "bgr", "grey"};
  const bool lacks_names = reading.config.output && !reading.config.output->steps.empty() &&
                           reading.config.output->labels.empty() &&
                           reading.config.output->steps.front().kind != OutputKind::kTextBoxes;
  return fmt::format(
      "{}{}; images {}, {}, {}", reading.what, lacks_names ? " without names (`tideline init --labels` adds them)" : "",
      input.follow ? std::string("in their own aspect ratio") : fmt::format("of {} x {} pixels", input.width, input.height),
      kFits.at(static_cast<std::size_t>(input.resize)), kOrders.at(static_cast<std::size_t>(input.channels)));
}

}  // namespace tideline
