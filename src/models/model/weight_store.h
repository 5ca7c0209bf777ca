// The file behind move_weights_to_file(). Internal to model/. Const functions are thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_map>

#include <google/protobuf/message_lite.h>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/platform/descriptor.h"

namespace tideline {

// Serialised initialisers and Constant nodes, by the address of the emptied message that stays in the model.
class WeightStore {
 public:
  using Message = google::protobuf::MessageLite;

  static Result<WeightStore> create(const std::string& folder);
  Status add(const Message& message);

  // Nothing: the message is not stored here.
  std::optional<std::uint64_t> size_of(const Message& message) const;
  // kCorrupt if the disk does not return what was written. REQUIRES: size_of(message).
  Status append(const Message& message, std::string& bytes) const;

 private:
  struct Extent {
    std::uint64_t offset = 0;
    std::uint64_t size = 0;
    Sha256 hash;
  };
  explicit WeightStore(Descriptor file) : file_(std::move(file)) {}

  Descriptor file_;
  std::uint64_t size_ = 0;
  std::unordered_map<const Message*, Extent> extents_;
};

}  // namespace tideline
