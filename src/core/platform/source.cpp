#include "core/platform/source.h"

#include <iostream>

#include <fmt/format.h>

#include "core/platform/files.h"

namespace tideline {

Result<std::string> read_source(const std::string& path, std::uint64_t bytes_max) {
  if (path != kStandardInput) return read_file(path, bytes_max);
  std::string text;
  std::string piece(1u << 16, '\0');
  while (std::cin) {
    std::cin.read(piece.data(), static_cast<std::streamsize>(piece.size()));
    text.append(piece, 0, static_cast<std::size_t>(std::cin.gcount()));
    if (text.size() > bytes_max)
      return Error{ErrorCode::kInvalidArgument, fmt::format("standard input has more than {} bytes", bytes_max)};
  }
  return text;
}

std::string source_name(const std::string& path) { return path == kStandardInput ? "standard input" : path; }

}  // namespace tideline
