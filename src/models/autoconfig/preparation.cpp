#include "models/autoconfig/preparation.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/stated/stated_input.h"

namespace tideline {
namespace {

constexpr std::array<float, 3> kImagenetMean{0.485F, 0.456F, 0.406F}, kImagenetStd{0.229F, 0.224F, 0.225F};
constexpr std::array<float, 3> kHalf{0.5F, 0.5F, 0.5F};
// Caffe's networks take bytes, in the order bgr, from which ImageNet's mean was taken.
constexpr std::array<float, 3> kCaffeMean{0.40760392F, 0.45795686F, 0.48501961F};
constexpr std::array<float, 3> kOfBytes{1 / 255.0F, 1 / 255.0F, 1 / 255.0F};

// How numbers of colours reach the model.
struct Values {
  std::array<float, 3> mean{0, 0, 0};
  std::array<float, 3> std{1, 1, 1};
  ChannelOrder order = ChannelOrder::kRgb;
  Certainty certainty = Certainty::kGuessed;
  std::string why;
  bool is_determined = false;  // though not sure: a file states it, or all published models of a recognised family take it
};

Values of_family(Values values) {
  values.is_determined = true;
  return values;
}

bool says_any(const Clues& clues, std::initializer_list<std::string_view> words) {
  return std::any_of(words.begin(), words.end(), [&](std::string_view word) { return clues.says(word); });
}

// Why the files beside the model are not to be relied on; empty where they are.
std::string doubt_of_hub(const Clues& clues) {
  constexpr std::size_t kKeysNamed = 6;
  const auto& hub = clues.hub.preparation;
  if (!clues.hub_doubt.empty() || !hub || hub->unread.empty()) return clues.hub_doubt;
  std::vector<std::string> keys;
  for (std::size_t i = 0; i < std::min(kKeysNamed, hub->unread.size()); ++i) keys.push_back(printable(hub->unread[i], 40));
  return fmt::format("keys of {} are not understood: {}{}", hub->file, fmt::join(keys, ", "),
                     hub->unread.size() > kKeysNamed ? ", and more" : "");
}

// A value from those files is sure unless there is a doubt, which is then named.
struct Finding {
  Certainty certainty = Certainty::kGuessed;
  std::string why;
};
Finding found_in_hub(const Clues& clues, std::string doubt = "") {
  if (const std::string general = doubt_of_hub(clues); !general.empty()) doubt = general;
  const std::string said = clues.hub.preparation->file + " says so";
  return doubt.empty() ? Finding{Certainty::kSure, said} : Finding{Certainty::kGuessed, said + ", but " + doubt};
}

constexpr std::string_view kUnknownArithmetic = "the model begins with arithmetic that is not a known normalisation";

// Whether the model's first ops are a usual (x - mean) / deviation of inputs from 0 to `range`.
bool normalises(const InputArithmetic& own, double range) {
  const auto is_near = [](double value, double wanted) { return std::abs(value / wanted - 1) < 0.01; };
  for (std::size_t i = 0; i < std::max(own.factor.size(), own.shift.size()); ++i) {
    // Both in terms of values from 0 to 1.
    const double deviation = 1 / (own.factor[i % own.factor.size()] * range);
    const double mean = -own.shift[i % own.shift.size()] * deviation;
    const bool keeps_scale = is_near(deviation, 1) || is_near(deviation, 1 / 255.0);
    // Bytes to 0..1, or back.
    const bool only_rescales = mean == 0 && keeps_scale && !is_near(deviation * range, 1);
    // The statistics of photo collections (ImageNet, CLIP, CIFAR) and 0.5 lie in these intervals.
    const bool centres = mean > 0.38 && mean < 0.52 && (keeps_scale || (deviation > 0.19 && deviation < 0.51));
    const bool is_mnist = is_near(mean, 0.1307) && is_near(deviation, 0.3081);
    if (!only_rescales && !centres && !is_mnist) return false;
  }
  return true;
}

// What the model's first ops say about its input; nothing where they say nothing, as with a folded batch normalisation.
std::optional<Values> behind_arithmetic(const InputArithmetic& own) {
  if (normalises(own, 255))
    return Values{.std = kOfBytes, .certainty = Certainty::kSure, .why = "the model itself normalises bytes from 0 to 255"};
  if (normalises(own, 1)) return Values{.certainty = Certainty::kSure, .why = "the model itself normalises values from 0 to 1"};
  const auto largest = [](const std::vector<double>& values) {
    double most = 0;
    for (const double value : values) most = std::max(most, std::abs(value));
    return most;
  };
  const double factor = largest(own.factor), shift = largest(own.shift);
  if (own.shift.front() > 0 && std::abs(shift - factor) < 0.01 * factor)
    return Values{.mean = kHalf, .std = kHalf, .why = "the model's first ops suit values from -1 to 1"};
  if (factor < 0.1 || (factor <= 1 && shift > 10))
    return Values{.std = kOfBytes, .why = "the model's first ops suit bytes from 0 to 255"};
  return std::nullopt;
}

Values of_keras(const Clues& clues) {
  if (says_any(clues, {"resnet", "vgg", "conv1_conv", "block1_conv1"}) &&
      !says_any(clues, {"resnetv2", "resnet50v2", "resnet101v2", "resnet152v2", "inception"}))
    return {.mean = kCaffeMean,
            .std = kOfBytes,
            .order = ChannelOrder::kBgr,
            .why = "Keras' ResNet and VGG take bytes minus their mean, in the order bgr"};
  if (clues.says("densenet"))
    return {.mean = kImagenetMean, .std = kImagenetStd, .why = "Keras' DenseNet takes ImageNet's mean and deviation"};
  return {.mean = kHalf, .std = kHalf, .why = "most of Keras' networks take values from -1 to 1"};
}

// What is usual for models of this kind.
Values usual_values(const Clues& clues, const OutputGuess* output) {
  const Family family = output != nullptr ? output->family : Family::kOther;
  const bool finds_boxes = output != nullptr && output->finds_boxes;
  if (clues.is_yolov5() && output != nullptr && !finds_boxes)
    return of_family(
        {.mean = kImagenetMean, .std = kImagenetStd, .why = "YOLOv5's classifiers take ImageNet's mean and deviation"});
  if (clues.is_ultralytics() && family != Family::kYolox)
    return {.certainty = Certainty::kSure, .why = "Ultralytics' models take values from 0 to 1"};
  if (family == Family::kYolox)
    return of_family({.std = kOfBytes, .order = ChannelOrder::kBgr, .why = "YOLOX takes bytes from 0 to 255 in the order bgr"});
  if (family == Family::kPaddleDetection || (finds_boxes && clues.takes("scale_factor"))) {
    if (says_any(clues, {"plus", "ppyoloe+", "rtdetr", "rt_detr", "rt-detr"}))
      return {.why = "PP-YOLOE+ and RT-DETR take values from 0 to 1; compare NormalizeImage in infer_cfg.yml"};
    return {
        .mean = kImagenetMean,
        .std = kImagenetStd,
        .why = "most of PaddleDetection's models take ImageNet's mean and deviation; compare NormalizeImage in infer_cfg.yml"};
  }
  if (finds_boxes && clues.says("dinov3"))
    return of_family(
        {.mean = kImagenetMean, .std = kImagenetStd, .why = "a DINOv3 backbone takes ImageNet's mean and deviation"});
  if (family == Family::kRtDetr)
    return of_family({.why = "RT-DETR, D-FINE and DEIM take values from 0 to 1, unless their backbone is DINOv3"});
  if (family == Family::kTorchvision) return of_family({.why = "torchvision's detectors take values from 0 to 1"});
  if (family == Family::kUltraFace) return of_family({.mean = kHalf, .std = kHalf, .why = "UltraFace takes values from -1 to 1"});
  if (family == Family::kPaddle || says_any(clues, {"ppocr", "pp-ocr", "paddle"})) {
    const bool is_half = output != nullptr && !output->finds_boxes;
    return {.mean = is_half ? kHalf : kImagenetMean,
            .std = is_half ? kHalf : kImagenetStd,
            .order = ChannelOrder::kBgr,
            .why = "PaddleOCR preprocesses images this way",
            .is_determined = family == Family::kPaddle};
  }
  if (family == Family::kSsd)
    return {.mean = kCaffeMean,
            .std = kOfBytes,
            .order = ChannelOrder::kBgr,
            .why = "the published SSD takes bytes minus their mean, in the order bgr"};
  if (clues.channels == 1 && !finds_boxes) return {.why = "most networks for greyscale images take values from 0 to 1"};
  if (clues.layout == ImageLayout::kNhwc) return of_keras(clues);
  if (family == Family::kUltralytics) return of_family({.why = "detectors of the YOLO family take values from 0 to 1"});
  if (says_any(clues, {"vision_transformer", "vit_", "vit-", "mlp_mixer", "mixer_", "inception", "xception", "nasnet", "beit"}))
    return {.mean = kHalf, .std = kHalf, .why = "networks of this architecture are mostly trained on values from -1 to 1"};
  if (finds_boxes && says_any(clues, {"rtdetr", "rt_detr", "rt-detr", "d_fine", "d-fine", "dfine"}))
    return {.why = "RT-DETR and D-FINE take values from 0 to 1"};
  if (finds_boxes && family != Family::kDetr) return {.why = "most detectors take values from 0 to 1"};
  return {
      .mean = kImagenetMean, .std = kImagenetStd, .why = "ImageNet's mean and deviation, as most networks of PyTorch take them"};
}

// From the model alone.
Values own_values(const Clues& clues, const OutputGuess* output) {
  if (clues.picture->dtype == DType::kUint8) return {.certainty = Certainty::kSure, .why = "the model takes bytes as they are"};
  if (!clues.arithmetic) return usual_values(clues, output);
  if (auto values = behind_arithmetic(*clues.arithmetic)) return std::move(*values);
  Values values = usual_values(clues, output);
  values.is_determined = values.is_determined || values.certainty == Certainty::kSure;
  values.certainty = Certainty::kGuessed;
  values.why += fmt::format("; {}", kUnknownArithmetic);
  return values;
}

Values values_of(const Clues& clues, const OutputGuess* output) {
  Values own = own_values(clues, output);
  const auto& hub = clues.hub.preparation;
  if (!hub) return own;
  if (own.certainty == Certainty::kSure || !hub->has_values) {
    if (own.order != hub->order) {
      std::swap(own.mean[0], own.mean[2]);
      std::swap(own.std[0], own.std[2]);
    }
    own.order = hub->order;
    const std::string doubt = doubt_of_hub(clues);
    if (own.certainty != Certainty::kSure) {
      own.why += "; " + (doubt.empty() ? hub->file + " names no mean and deviation" : doubt);
    } else if (hub->has_values && (hub->mean != own.mean || hub->std != own.std)) {
      own.certainty = Certainty::kGuessed;
      own.why += fmt::format(", but {} has another mean and deviation", hub->file);
    }
    return own;
  }
  if (clues.arithmetic && behind_arithmetic(*clues.arithmetic)) {
    own.order = hub->order;
    if (hub->mean != own.mean || hub->std != own.std)
      own.why += fmt::format(", but {} has another mean and deviation", hub->file);
    return own;
  }
  auto [certainty, why] = found_in_hub(clues, std::string(clues.arithmetic ? kUnknownArithmetic : ""));
  const bool misses_values = std::ranges::any_of(hub->unread, [](const std::string& key) {
    return std::ranges::any_of(std::array{"scale", "normali", "mean", "std"},
                               [&](const char* part) { return key.find(part) != std::string::npos; });
  });
  return {.mean = hub->mean,
          .std = hub->std,
          .order = hub->order,
          .certainty = certainty,
          .why = std::move(why),
          .is_determined = clues.hub_doubt.empty() && !misses_values};
}

struct ResizeGuess {
  ResizeMode mode = ResizeMode::kLetterbox;
  Align align = Align::kCentre;
  bool pads_with_mean = false;
  Certainty certainty = Certainty::kGuessed;
  std::string why;
};

// Ultralytics letterboxes pictures for YOLO and stretches them for RT-DETR. A file can have any name, and older exporters
// write no `head`.
ResizeGuess fit_of_ultralytics(const Clues& clues, const OutputGuess& output) {
  ResizeGuess yolo{.certainty = Certainty::kSure, .why = "Ultralytics' YOLO sees the whole image in its own aspect ratio"};
  ResizeGuess rtdetr{
      .mode = ResizeMode::kStretch, .certainty = Certainty::kSure, .why = "Ultralytics stretches images for RT-DETR"};
  const std::string head = lower_case(clues.metadata("head"));
  if (clues.declares_rtdetr()) return rtdetr;
  for (const std::string_view known : {"detect", "segment", "pose"})
    if (head.find(known) != std::string::npos) return yolo;
  // "Ultralytics NAME model trained on PATH"
  const std::string_view description = clues.metadata("description");
  const std::string name = lower_case(description.substr(0, description.find(" model")));
  ResizeGuess unknown{.why =
                          "Ultralytics keeps the aspect ratio for YOLO and stretches for RT-DETR; the file does not say which"};
  // Before the trial run there are no steps.
  if (output.section.steps.empty()) return unknown;
  const OutputStep& step = output.section.steps.front();
  if (step.is_relative && step.format != BoxFormat::kYolov8 && !clues.is_yolov5())
    return {.mode = ResizeMode::kStretch,
            .why = "rows of boxes from 0 to 1 are RT-DETR's, for which Ultralytics stretches images"};
  const bool is_yolo = clues.is_yolov5() || step.format == BoxFormat::kYolov8 || name.find("yolo") != std::string::npos;
  return is_yolo && head.empty() ? yolo : unknown;
}

ResizeGuess fit_of(const Clues& clues, const OutputGuess* output) {
  const bool finds_boxes = output != nullptr && output->finds_boxes;
  if (const auto& hub = clues.hub.preparation) {
    std::vector<std::string> differences = hub->resize_differences;
    // Padding needs a mask, without which the model takes it for a part of the picture and its boxes move.
    if (hub->follow && !clues.follow) differences.emplace_back("keeps the image's aspect ratio, which one fixed size cannot");
    auto [certainty, why] = found_in_hub(clues, differences.empty() ? "" : fmt::format("it {}", fmt::join(differences, "; it ")));
    const bool pads = hub->resize == ResizeMode::kLetterbox;
    return {.mode = hub->resize,
            .align = pads ? Align::kStart : Align::kCentre,
            .pads_with_mean = pads,
            .certainty = certainty,
            .why = std::move(why)};
  }
  if (clues.is_ultralytics() && finds_boxes && output->family != Family::kYolox) return fit_of_ultralytics(clues, *output);
  if (clues.is_ultralytics() && !finds_boxes)
    return {.mode = ResizeMode::kCrop,
            .certainty = Certainty::kSure,
            .why = "Ultralytics' classifiers see a centre crop of the image"};
  if (output == nullptr || !finds_boxes) {
    if (clues.says("ocr")) return {.mode = ResizeMode::kStretch, .why = "a line of text fills the image"};
    return {.mode = ResizeMode::kCrop, .why = "classifiers are mostly tested on a centre crop of the image"};
  }
  if (output->family == Family::kYolox) return {.align = Align::kStart, .why = "YOLOX aligns the image at the top left"};
  if (clues.takes("orig_target_sizes") || clues.takes("scale_factor") || output->family == Family::kSsd ||
      output->family == Family::kTensorflow || output->family == Family::kDetr || output->family == Family::kRtDetr ||
      output->family == Family::kUltraFace || output->family == Family::kPaddle || output->family == Family::kPaddleDetection)
    return {.mode = ResizeMode::kStretch, .why = "detectors of this kind are trained on stretched images"};
  return {.why = "most detectors expect the image in its own aspect ratio"};
}

Finding size_finding(const Clues& clues, const std::array<std::uint32_t, 2>& size) {
  if (clues.width != 0 && clues.height != 0) return {Certainty::kSure, "the file has no other size"};
  if (stated_size(clues.facts.metadata) == size) return {Certainty::kSure, "`imgsz` in the file"};
  const auto& hub = clues.hub.preparation;
  if (clues.follow || (hub && hub->size == size)) return found_in_hub(clues);
  if (hub && hub->follow) return {Certainty::kGuessed, hub->file + " keeps the aspect ratio: use that of your images"};
  return {Certainty::kGuessed, "the file does not specify it; this is a common value"};
}

Finding channels_finding(const Clues& clues, const Values& values) {
  if (clues.hub.preparation) return found_in_hub(clues);
  if (values.order == ChannelOrder::kBgr) return {Certainty::kGuessed, values.why};
  if (clues.is_ultralytics()) return {Certainty::kSure, "as its authors preprocess images"};
  return {Certainty::kGuessed, "most models are trained this way"};
}

std::string_view name_of(ChannelOrder order) {
  return order == ChannelOrder::kBgr ? "bgr" : order == ChannelOrder::kRgb ? "rgb" : "grey";
}
ChannelOrder swapped(ChannelOrder order) { return order == ChannelOrder::kBgr ? ChannelOrder::kRgb : ChannelOrder::kBgr; }

std::vector<OtherWay> other_normalisations(const InputSection& input) {
  std::vector<OtherWay> ways;
  const auto add = [&](std::string name, const Values& values) {
    OtherWay way{std::move(name), input};
    const bool is_grey = input.channels == ChannelOrder::kGrey;
    if (!is_grey) way.input.channels = values.order;
    way.input.mean = is_grey ? std::array{values.mean[1], 0.0F, 0.0F} : values.mean;
    way.input.std = is_grey ? std::array{values.std[1], 1.0F, 1.0F} : values.std;
    if (way.input.mean != input.mean || way.input.std != input.std) ways.push_back(std::move(way));
  };
  add("ImageNet's mean and deviation", {.mean = kImagenetMean, .std = kImagenetStd, .order = input.channels});
  add("values from -1 to 1", {.mean = kHalf, .std = kHalf, .order = input.channels});
  add("values from 0 to 1", {.order = input.channels});
  add("bytes from 0 to 255", {.std = kOfBytes, .order = input.channels});
  add("bytes minus their mean, bgr", {.mean = kCaffeMean, .std = kOfBytes, .order = ChannelOrder::kBgr});
  return ways;
}

}  // namespace

Preparation guess_preparation(const Clues& clues, std::uint32_t width, std::uint32_t height, const OutputGuess* output) {
  Preparation made;
  InputSection& input = made.input;
  const auto remark = [&](std::string setting, Certainty certainty, std::string why, std::string check) {
    made.remarks.push_back(
        {std::move(setting), certainty, std::move(why), certainty == Certainty::kSure ? "" : std::move(check)});
  };
  const std::string shape = printable(describe(*clues.picture));
  input.tensor = clues.picture->name;
  input.dtype = clues.picture->dtype;
  remark("tensor", Certainty::kSure, "the image input: " + shape, "");
  input.orientation = Orientation::kExif;
  input.width = width;
  input.height = height;
  const Finding size = size_finding(clues, {width, height});
  remark("size", size.certainty, size.why, "a larger size finds smaller objects and takes longer");
  const ResizeGuess fit = fit_of(clues, output);
  input.resize = fit.mode;
  input.align = fit.align;
  if (const auto& hub = clues.hub.preparation) {
    input.crop = hub->crop;
    input.crop_rounding = hub->crop_rounding;
    input.filter = hub->filter;
  }
  remark("resize", fit.certainty, fit.why, "if boxes come out too wide or too narrow, try another mode");
  Values values = values_of(clues, output);
  input.channels = clues.channels == 1 ? ChannelOrder::kGrey : values.order;
  if (clues.channels == 1) {
    values.mean = {values.mean[1], 0, 0};
    values.std = {values.std[1], 1, 1};
    remark("channels", Certainty::kSure, "the model has one channel", "");
  } else {
    const Finding channels = channels_finding(clues, values);
    remark("channels", channels.certainty, channels.why,
           fmt::format("try {}: the right order gives higher scores", name_of(swapped(input.channels))));
  }
  input.mean = values.mean;
  input.std = values.std;
  if (fit.pads_with_mean)
    for (std::size_t i = 0; i < input.channel_count(); ++i)
      input.pad[i] = static_cast<std::uint8_t>(std::lround(255 * std::clamp(values.mean[i], 0.0F, 1.0F)));
  if (input.dtype != DType::kUint8)
    remark("mean", values.certainty, values.why,
           "low scores on clear images suggest a different mean; a labelled folder shows the right one (--data)");
  input.layout = clues.layout;
  remark("layout", clues.is_layout_sure ? Certainty::kSure : Certainty::kGuessed, "the shape of the input: " + shape,
         "try the other one");
  if (clues.picture->shape.front() > 1 && clues.picture->shape.front() <= limits::kInputBatchMax)
    input.batch = static_cast<std::uint32_t>(clues.picture->shape.front());
  if (input.dtype == DType::kUint8 || values.certainty == Certainty::kSure) return made;
  made.guesses_normalisation = !values.is_determined;
  made.others = other_normalisations(input);
  return made;
}

OtherWay with_swapped_colours(InputSection input) {
  input.channels = swapped(input.channels);
  std::swap(input.mean[0], input.mean[2]);
  std::swap(input.std[0], input.std[2]);
  return {fmt::format("colours in the order {}", name_of(input.channels)), std::move(input)};
}

}  // namespace tideline
