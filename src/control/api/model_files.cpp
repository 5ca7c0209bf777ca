#include "control/api/model_files.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "models/input/picture_batch.h"
#include "models/load/configured.h"
#include "models/load/inputs.h"
#include "models/load/raw_inputs.h"
#include "models/load/signal_input.h"
#include "models/load/synthetic_sample.h"
#include "models/model/data_files.h"
#include "models/model/model_config.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

using FileKind = wire::MeasureModel::Kind;

std::string string_of(std::span<const std::byte> bytes) { return {reinterpret_cast<const char*>(bytes.data()), bytes.size()}; }

Result<std::vector<std::string>> constant_inputs(const ModelArguments& arguments) {
  std::vector<std::string> names;
  if (arguments.config.empty()) return names;
  TIDELINE_TRY(const std::string text, read_file(arguments.config, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const ModelConfig config, parse_model_config(text, arguments.config));
  for (const ConstantSection& constant : config.constants) names.push_back(constant.input);
  return names;
}

Status add_file(ModelFiles& files, FileKind kind, std::string name, const ByteSource& bytes,
                std::vector<ByteRange> tensors = {}) {
  // An empty file cannot be uploaded, and holds no data.
  if (bytes.size() == 0) return {};
  TIDELINE_TRY(const Sha256 hash, bytes.hash());
  files.question.files.push_back({kind, std::move(name), hash});
  files.contents.try_emplace(hash, ModelFiles::Content{bytes, std::move(tensors)});
  return {};
}

void add_bytes(ModelFiles& files, FileKind kind, std::string name, std::string bytes) {
  ByteSource source;
  source.append_bytes(std::move(bytes));
  (void)add_file(files, kind, std::move(name), source);  // reading memory cannot fail
}

class Collecting {
 public:
  Collecting(const ModelArguments& arguments, const LoadedModel& loaded) : arguments_(arguments), loaded_(loaded) {}

  Result<ModelFiles> collect() {
    files_.question.shapes = arguments_.shapes;
    add_open_shapes();
    files_.question.cut_width = loaded_.cut_width;
    TIDELINE_TRY(const ByteSource model, ByteSource::open(arguments_.model, limits::kModelFileBytesMax));
    TIDELINE_CHECK_OK(add_file(files_, FileKind::kModel, std::filesystem::path(arguments_.model).filename().string(), model));
    TIDELINE_TRY(const std::vector<DataFile> data, data_files(arguments_.model));
    for (const DataFile& file : data) {
      TIDELINE_TRY(const ByteSource bytes, ByteSource::open(file.path, limits::kSegmentBytesMax));
      TIDELINE_CHECK_OK(add_file(files_, FileKind::kData, file.name, bytes, file.tensors));
    }
    if (!arguments_.config.empty()) {
      // With what the hub's files state, which the node does not get.
      ModelArguments of_original = arguments_;
      // The text is the same, and does not list the variants of a budget.
      of_original.variant.clear();
      TIDELINE_TRY(Configured configured, configure(of_original));
      add(FileKind::kConfig, "", std::move(configured.text));
    }
    TIDELINE_TRY(constants_, constant_inputs(arguments_));
    TIDELINE_CHECK_OK(add_sample());
    TIDELINE_CHECK_OK(add_defaults());
    return std::move(files_);
  }

 private:
  // The sample has one size; the node must know which of them stay open.
  void add_open_shapes() {
    const Graph& graph = loaded_.model.graph();
    for (const TensorSpec& given : loaded_.chain.cuts[0].tensors)
      for (const TensorId id : graph.inputs) {
        const TensorSpec& spec = graph.tensor(id).spec;
        if (spec.name != given.name || std::find(spec.shape.begin(), spec.shape.end(), kUnknownDim) == spec.shape.end()) continue;
        std::string text;
        for (const std::int64_t dim : spec.shape) text += (text.empty() ? "" : ",") + (dim < 0 ? "?" : std::to_string(dim));
        std::vector<std::string>& shapes = files_.question.shapes;
        std::erase_if(shapes, [&](const std::string& shape) { return shape.substr(0, shape.rfind('=')) == spec.name; });
        shapes.push_back(spec.name + "=" + text);
      }
  }

  void add(FileKind kind, std::string name, std::string&& bytes) { add_bytes(files_, kind, std::move(name), std::move(bytes)); }

  // What is not made up: the node makes up the same numbers, and the same window.
  Status add_sample() {
    TIDELINE_TRY(const std::vector<Tensor> sample, synthetic_sample(loaded_, constants_));
    for (std::size_t i = 0; i < sample.size(); ++i) {
      const Tensor& value = sample[i];
      if (picture_tensor(loaded_.chain) == i) {
        TIDELINE_CHECK_OK(add_pictures(value.data.span()));
        continue;
      }
      if (signal_tensor(loaded_.chain) == i || std::ranges::count(loaded_.made_up_inputs, value.spec.name) > 0) continue;
      TIDELINE_TRY(std::string npy, write_npy(view(value)));
      add(FileKind::kValue, value.spec.name, std::move(npy));
    }
    return {};
  }

  Status add_pictures(std::span<const std::byte> bytes) {
    const std::uint32_t batch = loaded_.chain.input->batch;
    if (batch == 1) {
      add(FileKind::kPicture, "", string_of(bytes));
      return {};
    }
    TIDELINE_TRY(const std::vector<PackedPicture> pictures, unpack_pictures(bytes, batch));
    for (const PackedPicture& picture : pictures) add(FileKind::kPicture, "", string_of(picture.bytes));
    return {};
  }

  // Inputs that have a value in the model's file and were given another.
  Status add_defaults() {
    for (const auto& [name, path] : replaced_defaults(loaded_.model.graph(), arguments_)) {
      // The file's own value then stands in for it.
      if (std::ranges::count(constants_, name) == 0) continue;
      TIDELINE_TRY(std::string bytes, read_file(path, limits::kModelFileBytesMax));
      add(FileKind::kValue, name, std::move(bytes));
    }
    return {};
  }

  const ModelArguments& arguments_;
  const LoadedModel& loaded_;
  std::vector<std::string> constants_;
  ModelFiles files_;
};

}  // namespace

Result<std::vector<Tensor>> profiled_sample(const ModelArguments& arguments, const LoadedModel& loaded) {
  TIDELINE_TRY(const std::vector<std::string> constants, constant_inputs(arguments));
  return synthetic_sample(loaded, constants);
}

Result<ModelFiles> model_files(const ModelArguments& arguments, const LoadedModel& loaded) {
  return Collecting(arguments, loaded).collect();
}

Result<ModelFiles> piece_files(const LoadedModel& loaded, std::uint32_t first_block, std::uint32_t last_block,
                               const std::vector<Tensor>& values) {
  ModelFiles files;
  TIDELINE_TRY(const StreamedSegment segment, stream_segment(loaded.model, loaded.chain, first_block, last_block));
  TIDELINE_TRY(const ByteSource onnx, stream_onnx(loaded.model, loaded.chain, first_block, last_block));
  TIDELINE_CHECK_OK(add_file(files, FileKind::kModel, fmt::format("blocks-{}-{}.onnx", first_block, last_block), onnx));
  for (const Tensor& value : values) {
    if (std::ranges::count(segment.inputs, value.spec.name, &TensorSpec::name) == 0) continue;
    TIDELINE_TRY(std::string npy, write_npy(view(value)));
    add_bytes(files, FileKind::kValue, value.spec.name, std::move(npy));
  }
  files.question.cut_width = loaded.cut_width;
  return files;
}

}  // namespace tideline
