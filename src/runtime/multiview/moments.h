// The frame sets of a group: files in a folder, or the devices' own cameras.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "core/base/result.h"
#include "runtime/multiview/group_executor.h"
#include "runtime/pipeline/source.h"

namespace tideline {

// The subfolder of each device. kNotFound, naming the device, when there is none.
Result<std::vector<std::string>> device_folders(const std::string& folder, const std::vector<std::string>& devices);

// Files of the same name in the devices' folders are one frame set. Not thread-safe.
//
//   views/camera-1/0001.jpg  views/camera-2/0001.jpg  ..
class MomentFolder {
 public:
  // `folders`: one for each device of `model`, which must outlive this. Checks every file; fails if a device has no usable one.
  static Result<MomentFolder> open(const GroupModel& model, const std::vector<std::string>& folders, const Control& control);

  // Frame sets are numbered in the order of their names, and repeat from size() on.
  std::size_t size() const { return moments_.size(); }
  const std::string& name(std::uint64_t number) const { return moments_[number % size()].name; }
  // A device whose file is unusable is left out. kInvalidArgument if all are.
  Result<SharedInputs> read(std::uint64_t number);
  // Why that device's file is unusable; empty if it is usable or there is none.
  const std::string& error(std::uint64_t number, std::size_t device) const { return moments_[number % size()].errors[device]; }
  // The unusable files found so far, each once.
  const std::vector<UnreadFile>& unread() const { return unread_; }

 private:
  struct Files {
    std::string name;
    std::vector<std::string> files;   // by device; empty: none that is usable
    std::vector<std::string> errors;  // by device
  };
  explicit MomentFolder(const GroupModel& model) : model_(&model) {}

  const GroupModel* model_;
  std::vector<Files> moments_;
  std::vector<UnreadFile> unread_;
};

// Requests the newest frame of each device's camera, without end. Slots that pass during a request are dropped. REQUIRES: a
// GroupExecutor has accepted `choice`, which has cameras.
std::shared_ptr<Source> camera_moments(const GroupChoice& choice, double rate_per_s);
// From one tensor of such a request, the one that asks for the frame which that request got.
Result<Tensor> same_frame_again(const Tensor& input);

}  // namespace tideline
