#include "control/api/model_files.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <filesystem>
#include <numbers>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/image/stored_png.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "core/tensor/strings.h"
#include "models/input/picture_batch.h"
#include "models/load/inputs.h"
#include "models/load/raw_inputs.h"
#include "models/load/sample_picture.h"
#include "models/load/signal_input.h"
#include "models/model/data_files.h"
#include "models/model/model_config.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

using FileKind = wire::MeasureModel::Kind;

std::string string_of(std::span<const std::byte> bytes) { return {reinterpret_cast<const char*>(bytes.data()), bytes.size()}; }

// Zeros are valid as indices and lengths. Floats vary, or every codec would seem to be exact and to compress them to nothing.
void overwrite_values(DType dtype, Buffer& data) {
  std::fill_n(data.data(), data.size(), std::byte{0});
  if (dtype != DType::kFloat32) return;
  // The multiples of the golden ratio fill 0 to 1 evenly.
  for (std::size_t at = 0; at + sizeof(float) <= data.size(); at += sizeof(float)) {
    const auto value = static_cast<float>(std::fmod(static_cast<double>(at) * std::numbers::phi, 1.0));
    std::memcpy(data.data() + at, &value, sizeof value);
  }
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

  Result<ModelFiles> collect(ProfileSample sample) {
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
      TIDELINE_TRY(std::string config, read_file(arguments_.config, limits::kYamlFileBytesMax));
      if (sample == ProfileSample::kSynthetic) {
        TIDELINE_TRY(ModelConfig parsed, parse_model_config(config, arguments_.config));
        constants_ = std::move(parsed.constants);
      }
      add(FileKind::kConfig, "", std::move(config));
    }
    TIDELINE_CHECK_OK(sample == ProfileSample::kSynthetic ? add_synthetic_sample() : add_sample());
    TIDELINE_CHECK_OK(add_defaults(sample));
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

  // What is not made up: the node makes up the same numbers.
  Status add_sample() {
    const auto picture = picture_tensor(loaded_.chain);
    for (std::size_t i = 0; i < loaded_.sample.size(); ++i) {
      const Tensor& value = loaded_.sample[i];
      if (picture == i) {
        TIDELINE_CHECK_OK(add_pictures(value.data.span()));
        continue;
      }
      const std::vector<std::string>& made_up = loaded_.made_up_inputs;
      if (signal_tensor(loaded_.chain) == i) {
        if (std::ranges::count(made_up, loaded_.chain.signal->tensor) > 0) continue;
        TIDELINE_TRY(std::string file, loaded_.chain.signal->is_sound() ? string_of(value.data.span()) : write_npy(view(value)));
        add(FileKind::kPicture, "", std::move(file));
        continue;
      }
      if (std::find(made_up.begin(), made_up.end(), value.spec.name) != made_up.end()) continue;
      TIDELINE_TRY(std::string npy, write_npy(view(value)));
      add(FileKind::kValue, value.spec.name, std::move(npy));
    }
    return {};
  }

  Status add_synthetic_sample() {
    for (std::size_t i = 0; i < loaded_.sample.size(); ++i) {
      const Tensor& value = loaded_.sample[i];
      if (picture_tensor(loaded_.chain) == i) {
        TIDELINE_CHECK_OK(add_synthetic_pictures(i));
        continue;
      }
      if (signal_tensor(loaded_.chain) == i || std::ranges::count(loaded_.made_up_inputs, value.spec.name) > 0) continue;
      Buffer data = Buffer::copy_of(value.data.span());
      if (value.spec.dtype == DType::kString) data = Buffer(least_byte_size(value.spec.dtype, value.spec.shape).value());
      if (std::ranges::count(constants_, value.spec.name, &ConstantSection::input) == 0) overwrite_values(value.spec.dtype, data);
      TIDELINE_TRY(std::string npy, write_npy({&value.spec, data.span()}));
      add(FileKind::kValue, value.spec.name, std::move(npy));
    }
    return {};
  }

  Status add_synthetic_pictures(std::size_t tensor) {
    const std::uint32_t batch = loaded_.chain.input->batch;
    if (batch == 1) {
      const std::vector<std::int64_t>& shape = loaded_.chain.cuts[1].tensors[tensor].shape;
      TIDELINE_TRY(std::string file,
                   synthetic_picture(static_cast<std::uint32_t>(shape[1]), static_cast<std::uint32_t>(shape[0])));
      add(FileKind::kPicture, "", std::move(file));
      return {};
    }
    TIDELINE_TRY(const std::vector<PackedPicture> pictures, unpack_pictures(loaded_.sample[tensor].data.span(), batch));
    for (const PackedPicture& picture : pictures) {
      TIDELINE_TRY(const ImageInfo info, image_info(picture.bytes));
      TIDELINE_TRY(std::string file, synthetic_picture(info.width, info.height));
      add(FileKind::kPicture, "", std::move(file));
    }
    return {};
  }

  Result<std::string> synthetic_picture(std::uint32_t width, std::uint32_t height) const {
    if (loaded_.chain.input->encoding == ImageEncoding::kPng) {
      const std::vector<std::uint8_t> black(std::size_t{width} * height);
      return encode_stored_png({.width = width, .height = height, .channels = 1, .pixels = black.data()});
    }
    TIDELINE_TRY(const std::vector<std::byte> file, synthetic_jpeg(width, height));
    return string_of(file);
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
  Status add_defaults(ProfileSample sample) {
    for (const auto& [name, path] : replaced_defaults(loaded_.model.graph(), arguments_)) {
      // The file's own value then stands in for it.
      if (sample == ProfileSample::kSynthetic && std::ranges::count(constants_, name, &ConstantSection::input) == 0) continue;
      TIDELINE_TRY(std::string bytes, read_file(path, limits::kModelFileBytesMax));
      add(FileKind::kValue, name, std::move(bytes));
    }
    return {};
  }

  const ModelArguments& arguments_;
  const LoadedModel& loaded_;
  std::vector<ConstantSection> constants_;
  ModelFiles files_;
};

}  // namespace

Result<ModelFiles> model_files(const ModelArguments& arguments, const LoadedModel& loaded, ProfileSample sample) {
  return Collecting(arguments, loaded).collect(sample);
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

void make_synthetic(Tensor& tensor) {
  if (tensor.spec.dtype == DType::kString) tensor.data = Buffer(least_byte_size(tensor.spec.dtype, tensor.spec.shape).value());
  overwrite_values(tensor.spec.dtype, tensor.data);
}

}  // namespace tideline
