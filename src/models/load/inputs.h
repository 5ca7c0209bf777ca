// The values that a user gives for a model's inputs: one way for the probe, for measuring, planning and running alike.
//
// `ModelArguments::input` is a file or a folder without a name, `ModelArguments::values` are NAME=FILE. A folder has NAME.npy for
// inputs, and beside them the pictures or arrays of a stream of requests. docs/formats/model.md has the rules.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/lists.h"
#include "models/input/input_section.h"
#include "models/load/load.h"
#include "models/model/model.h"

namespace tideline {

// "model%2Finput_a:0.npy": the name with whatever a file's name cannot hold ('/', '%', control characters, a leading dot) as
// percent and two hexadecimal digits.
std::string input_file_name(std::string_view input);
// The file of an input in a folder of inputs: input_file_name(), or folders named like the parts of the name; empty when there is
// none.
std::string find_input_file(const std::string& folder, const std::string& input);

struct GivenInputs {
  std::map<std::string, Tensor, std::less<>> values;  // by input, defaults included; shapes are those of the files
  std::vector<std::string> named;                     // those that are the same in every request of a stream
  std::string picture;                                // the file that becomes the section's tensor; empty: none
  std::vector<std::string> pictures;                  // ... and all that lie in its folder, sorted
  // By input, where requests differ in their sizes and the model lets them: the shape of its value, kUnknownDim where they
  // differ.
  std::map<std::string, std::vector<std::int64_t>, std::less<>> open;
};

// Of a folder of inputs and its subfolders: what makes a request each, pictures (known by their first bytes) or .npy files that
// are no input's own. Without what computers leave in folders. Sorted, with the folder before them.
struct StreamFiles {
  std::vector<std::string> files;
  std::string note;                // "2 of 9 files were left out: .."; empty: none was
  std::vector<UnreadFile> unread;  // those of them that are pictures by their names
};
Result<StreamFiles> stream_files(const std::string& folder, const Graph& graph, bool pictures);
// The same for what the model takes: for sound also WAV files.
Result<StreamFiles> stream_files(const std::string& folder, const LoadedModel& loaded);

// Of a folder of inputs: the folders in it that are a request each, because they have a file for one of `inputs`. Sorted, with
// the folder before them.
Result<std::vector<std::string>> request_folders(const std::string& folder, const std::vector<std::string>& inputs);

// Reads what `arguments` name for the inputs of `model`. `section`: its input section, or nullptr. Types and known dimensions are
// checked. kInvalidArgument names the input, the file and what was expected.
// With `signal`, the files of its windows are GivenInputs::picture and pictures. The inputs among `fixed` need no value.
Result<GivenInputs> gather_inputs(const ModelArguments& arguments, const Model& model, const InputSection* section,
                                  const SignalSection* signal = nullptr, const std::vector<std::string>& fixed = {});

// One .npy as the value of an input; `expected` may have unknown dimensions.
Result<Tensor> read_value(const std::string& path, const TensorSpec& expected);

// The same of a file in memory; `name` is for errors.
Result<Tensor> parse_value(std::string_view bytes, const TensorSpec& expected, const std::string& name);

bool is_folder(const std::string& path);
// By its first bytes or its name: a file of NumPy's need not be called one.
bool is_array_file(const std::string& path);
// Of a file that is no array, for a model without an input section: what it is, and what helps.
Error no_array(const std::string& path);

}  // namespace tideline
