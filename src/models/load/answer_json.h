// An answer as a person reads it: boxes and classes with their labels, in the picture's own coordinates.
//
//   const auto pictures = seen_pictures(loaded, inputs);
//   if (const auto json = answer_json(loaded, answer.outputs, pictures)) TIDELINE_CHECK_OK(write_file_atomic(path, *json));
//
// docs/reference/run.md has the keys. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/input/input_steps.h"
#include "models/load/load.h"

namespace tideline {

// A picture as it is to be seen, and where it lies in what the model sees.
struct SeenPicture {
  std::string file;  // its name, where the caller knows it: says whose boxes of a batch these are
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  PictureFrame frame;
  int orientation = 1;               // in which its file has it, as orient_image() takes it
  std::span<const std::byte> bytes;  // the file, in the request's input
};

// Of the request with these inputs (of cut 0): one, or those of a batch; empty where no picture is among them. Reads the files'
// headers only.
std::vector<SeenPicture> seen_pictures(const LoadedModel& loaded, const std::vector<Tensor>& inputs);

// Nothing where the model's last output step makes neither boxes nor classes, or more than limits::kTopkMax of the latter
// (a picture of classes is an array and no list).
std::optional<std::string> answer_json(const LoadedModel& loaded, const std::vector<Tensor>& outputs,
                                       std::span<const SeenPicture> pictures);

}  // namespace tideline
