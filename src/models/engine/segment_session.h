// SegmentSession: a segment package as a Session: its input steps, then its ONNX model, then its output steps.
#pragma once

#include <memory>
#include <vector>

#include "models/engine/engine.h"
#include "models/model/segment.h"

namespace tideline {

// The ONNX model, if there is one, is loaded with engine.load_onnx().
// kCorrupt when the package's lists of inputs and outputs are not those of its ONNX model.
Result<std::unique_ptr<Session>> load_segment(std::string_view package, const SessionOptions& options, Engine& engine);

// The same with the ONNX model already loaded; null if there is none.
Result<std::unique_ptr<Session>> connect_segment(const SegmentParts& parts, std::shared_ptr<Session> graph);

}  // namespace tideline
