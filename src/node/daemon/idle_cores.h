// Lets a run that is alone on a node use the cores of all workers. ONNX Runtime fixes the threads of a session, so each segment
// is loaded twice. Thread-safe.
#pragma once

#include <memory>

#include "models/engine/engine.h"

namespace tideline {

// A run takes `wide` unless runs have overlapped lately. The result reports the threads of `narrow`, so plans count on no idle
// core. It must outlive its sessions.
std::unique_ptr<Engine> with_idle_cores(std::unique_ptr<Engine> narrow, std::unique_ptr<Engine> wide);

}  // namespace tideline
