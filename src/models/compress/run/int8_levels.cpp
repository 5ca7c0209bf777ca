#include "models/compress/run/int8_levels.h"

#include <utility>

#include "models/compress/constants.h"
#include "models/compress/graph_edit.h"
#include "models/compress/int8/int8.h"
#include "models/compress/run/source_model.h"

namespace tideline::compression {

struct Int8Levels::Source {
  onnx::ModelProto model;
  LoadedModel loaded;
  std::vector<Sample> samples;
  Settings settings = {};
};

Int8Levels::Int8Levels() = default;
Int8Levels::~Int8Levels() = default;

Result<std::unique_ptr<Int8Levels>> Int8Levels::open(const LoadedModel& original, const ModelArguments& arguments,
                                                     std::vector<Sample> samples, const Control& control) {
  Bytes unused = 0;
  TIDELINE_TRY(onnx::ModelProto model, read_whole(arguments.model, unused));
  TIDELINE_TRY(model, prepared_for_methods(std::move(model), original, arguments.model));
  TIDELINE_TRY(const std::string onnx, finish(model));
  TIDELINE_TRY(LoadedModel loaded, load_model_bytes(onnx, original.model.name(), arguments, control));
  auto levels = std::make_unique<Int8Levels>();
  levels->source_ = std::make_unique<Source>(Source{std::move(model), std::move(loaded), std::move(samples)});
  const Source& source = *levels->source_;
  TIDELINE_TRY(levels->compressor_,
               int8_method().prepare({source.model, source.loaded, {}, source.samples, source.settings, nullptr, 1, control}));
  return levels;
}

Result<Candidate> Int8Levels::make(std::size_t step) {
  TIDELINE_TRY(Candidate candidate, compressor_->make(steps() - 1 - step));
  TIDELINE_TRY(onnx::ModelProto model, parse_onnx(candidate.onnx));
  if (merge_equal_constants(*model.mutable_graph())) {
    TIDELINE_TRY(candidate.onnx, finish(model));
  }
  return candidate;
}

}  // namespace tideline::compression
