// A model that gives a picture's file back as it came: how the picture of a node's own camera is had from there.
#pragma once

#include "core/base/result.h"
#include "models/load/load.h"

namespace tideline {

Result<LoadedModel> load_picture_copy(const Control& control);

}  // namespace tideline
