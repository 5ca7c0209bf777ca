// The compression methods that a task's `--max-loss` can apply. research/compress/all_methods.h adds the others of `compress`.
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

std::span<const Method> methods();

}  // namespace tideline::compression
