// Classes as people keep them: a folder of pictures for each. Which number a class has is decided here and nowhere else.
//
// Thread-safe.
//
//   TIDELINE_TRY(const std::vector<std::string> here, class_names("images:site/3"));          // of one worker
//   TIDELINE_TRY(const DataSet data, read_data("images:site/3", &section, classes_of_all));    // numbered like everybody's
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/input/picture_files.h"

namespace tideline::train {

// Folders in folders that still belong to a class.
inline constexpr std::size_t kClassDepthMax = 16;

struct ClassPicture {
  std::string name;         // relative to the data's folder: "red/monday/1.jpg"
  std::int32_t folder = 0;  // in ClassFolders::names
};
struct ClassFolders {
  std::vector<std::string> names;  // in the order of their bytes, as PyTorch's ImageFolder has them
  std::vector<ClassPicture> pictures;
  std::vector<LeftOut> left_out;
  std::size_t files = 0;  // that a person has put there
};
// kNotFound when the folder is not there; kInvalidArgument when it has no folders, when these are the parts of a data set (train,
// test) and no classes, or when there are too many files.
Result<ClassFolders> list_class_folders(const std::string& folder);

// The names of the class folders of a word for read_data(), in their order; none where it names no folder of pictures.
Result<std::vector<std::string>> class_names(const std::string& where);

// For each name its place in `classes`. kInvalidArgument names all that are not there, and `whose` list it is.
Result<std::vector<std::int32_t>> number_classes(std::span<const std::string> names, std::span<const std::string> classes,
                                                 std::string_view whose);

// The list that numbers the folders `names` of a data set whose model has `labels`: the labels; or, where no folder is called
// like any of them and there are as many, the folders' own order, which `notes` then says. kInvalidArgument as number_classes().
Result<std::vector<std::string>> classes_by_labels(std::span<const std::string> names, std::span<const std::string> labels,
                                                   std::vector<std::string>& notes);

// What to say of folders that are numbered by their own order, if that may surprise: "2" comes behind "10". Else empty.
std::string order_note(std::span<const std::string> names);

}  // namespace tideline::train
