// Which files of a person's folder are pictures, and what to say of the others. Stateless; thread-safe.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

namespace tideline {

// A file that was not used.
struct LeftOut {
  std::string name;
  std::string why;          // "the file is empty"
  bool is_picture = false;  // by its ending or its first bytes: a person expects it to be used
  bool operator==(const LeftOut&) const = default;
};

struct PictureFiles {
  std::vector<std::string> pictures;  // JPEG or PNG by their first bytes, whatever they are called
  std::vector<LeftOut> left_out;
};
// Of files in `folder`, in their order.
PictureFiles pick_pictures(const std::string& folder, std::span<const std::string> names);

// "2 of 9 files were left out: red/3.jpg (the file is empty); notes.txt is no picture". Names each picture among them. Empty when
// nothing was left out.
std::string left_out_note(std::size_t files, std::span<const LeftOut> left_out);

}  // namespace tideline
