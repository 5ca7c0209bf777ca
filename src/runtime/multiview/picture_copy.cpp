#include "runtime/multiview/picture_copy.h"

#include <array>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/tensor/npy.h"
#include "runtime/multiview/copy_model.h"

namespace tideline {

Result<LoadedModel> load_picture_copy(const Control& control) {
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-together"));
  const TensorSpec spec{"file", DType::kUint8, {2}};
  const std::array<std::byte, 2> value{};
  TIDELINE_TRY(const std::string npy, write_npy({&spec, value}));
  const std::string file = folder.path() + "/file.npy";
  TIDELINE_CHECK_OK(write_file_atomic(file, npy));
  return load_model_bytes(copy_model({"file", DType::kUint8, {kUnknownDim}}, "copy"), "copy",
                          {.shapes = {"file=?"}, .values = {"file=" + file}}, control);
}

}  // namespace tideline
