// A value for a string input that the user has not given. Pure.
#pragma once

#include <string>

#include "models/model/model.h"

namespace tideline {

// The first category of the nearest encoder behind the input, because encoders may reject unknown ones. Otherwise "1", which is
// both a word and a number.
std::string sample_string(const Model& model, TensorId input);

}  // namespace tideline
