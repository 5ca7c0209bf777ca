// DividedFile: a file divided so that the same weights give the same pieces in every file (docs/internals/uploads.md). Memory is
// 8 bytes for each piece. Const functions are thread-safe.
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/byte_range.h"
#include "core/platform/byte_source.h"
#include "net/wire/piece_messages.h"

namespace tideline {

class DividedFile {
 public:
  // `tensors`: where they lie in a file of external data, in any order. In ONNX files and packages they are found.
  static Result<DividedFile> divide(const ByteSource& file, std::vector<ByteRange> tensors);

  // The piece with that byte. REQUIRES: the file has it.
  ByteRange at(std::uint64_t offset) const;
  // At most `count` pieces with their hashes, from that one on.
  Result<std::vector<wire::Piece>> describe(std::uint64_t offset, std::size_t count) const;

 private:
  explicit DividedFile(ByteSource file) : file_(std::move(file)) {}
  // Both go on from the last bound.
  void divide_evenly(std::uint64_t end);
  Status divide_by_content(std::uint64_t end);

  ByteSource file_;
  std::vector<std::uint64_t> bounds_{0};  // the last is the file's size
};

}  // namespace tideline
