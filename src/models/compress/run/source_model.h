// The model that a compression starts from.
#pragma once

#include <onnx/onnx_pb.h>

#include "models/load/load.h"

namespace tideline::compression {

// The file as it is, with its open dimensions and all its outputs; external data is read in.
Result<onnx::ModelProto> read_whole(const std::string& path, Bytes& file_bytes);

// As Task::model, with the class names that the files beside `path` state. `loaded` is of that file.
Result<onnx::ModelProto> prepared_for_methods(onnx::ModelProto original, const LoadedModel& loaded, const std::string& path);

}  // namespace tideline::compression
