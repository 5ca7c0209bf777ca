// Method: one way to compress a model. run/ lists them, and searches their levels for one within the loss limit.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/control.h"
#include "core/base/result.h"
#include "models/compress/sample.h"
#include "models/compress/trainer.h"
#include "models/load/load.h"

namespace onnx {
class ModelProto;
}

namespace tideline::compression {

// `--set METHOD.NAME=VALUE`. Unknown names and values out of range are refused before the method starts.
struct Option {
  enum class Kind : std::uint8_t { kNumber, kInteger, kText };
  std::string_view name;
  std::string_view help;  // with the default
  Kind kind = Kind::kNumber;
  double least = 0;
  double most = 0;
  std::string_view choices = {};  // of kText: "a|b"; empty: any text
  bool needs_training = false;    // setting it to anything but 0 makes the method train
};

// The options that the user has set.
struct Settings {
  std::map<std::string, double, std::less<>> numbers;
  std::map<std::string, std::string, std::less<>> texts;

  std::optional<double> number(std::string_view name) const;
  std::optional<std::string> text(std::string_view name) const;
};

// What a method works on. Everything outlives its Compressor.
struct Task {
  // The model after earlier methods, with weights as initialisers and batch normalisation folded (normalise.h).
  const onnx::ModelProto& model;
  const LoadedModel& loaded;  // the same model: its engine, measured shapes, FLOPs and cuts
  std::string_view original;  // ONNX bytes before any method: the teacher
  Samples samples;            // for calibration and training; never the held-out ones
  const Settings& settings;
  Trainer* trainer;  // not null where the method or one of its set options needs training; otherwise null
  std::uint64_t seed;
  const Control& control;
};

struct KeptLayer {
  std::string name;
  std::string reason;
};

// A cut that a method has made small.
struct CodedCut {
  std::string tensor;
  std::string codec;  // its name in core/codec
};

struct Candidate {
  std::string onnx;     // runs in stock ONNX Runtime, with the inputs and outputs of Task::model
  std::string setting;  // for the report: "sparsity 0.9", "3 layers in float"
  std::size_t changed_layers = 0;
  std::vector<KeptLayer> kept = {};  // layers with weights that stay as they were
  std::optional<CodedCut> cut = {};
  std::vector<std::string> notes = {};
};

// A method at work on one model. Not thread-safe.
class Compressor {
 public:
  virtual ~Compressor() = default;
  // At least 1. Level 0 compresses least, and the loss tends to grow with the level. A method whose strength the user has set
  // has one level.
  virtual std::size_t levels() const = 0;
  // Used without a loss limit; a search starts there.
  virtual std::size_t default_level() const = 0;
  // Called at most once for a level, in any order. kUnsupported when the method applies to no layer.
  virtual Result<Candidate> make(std::size_t level) = 0;
};

struct Method {
  std::string_view name;
  std::string_view summary;
  bool needs_training = false;
  bool prefers_training = false;  // it works without Task::trainer, and better with it
  std::span<const Option> options;
  Result<std::unique_ptr<Compressor>> (*prepare)(const Task& task) = nullptr;
  // Without a loss limit, its levels are searched for one that adds at most this loss. None: its default level is used.
  std::optional<double> usual_loss = {};
};

}  // namespace tideline::compression
