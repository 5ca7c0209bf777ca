// Mean and deviation as people bring them from other tools. Pure; thread-safe.
#pragma once

#include <span>
#include <string>

namespace tideline {

// What is wrong with a mean and a deviation that a person gives: they are of values from 0 to 1, and other tools have those of
// bytes, which say what to write instead. Empty when nothing is.
std::string normalisation_problem(std::span<const float> mean, std::span<const float> std);

}  // namespace tideline
