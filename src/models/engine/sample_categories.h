// Values for the categorical columns of an input that the user has not given: encoders may reject unknown categories. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "models/model/model.h"

namespace tideline {

// The length of the last axis; 1 for a tensor with fewer than two.
std::size_t column_count(const TensorSpec& spec);

// By column, the first category of the nearest encoder behind it; integers in decimal. A column of numbers is listed only if its
// encoder rejects other values.
std::map<std::size_t, std::string> sample_categories(const Model& model, TensorId input);

}  // namespace tideline
