#include "node/streams/loss_marks.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <vector>

#include "core/platform/files.h"

namespace tideline::streams {
namespace {

std::string mark_prefix(const std::string& store, const Sha256& stream) {
  return store + ".lost-" + stream.hex().substr(0, 16) + "-";
}

// What follows the prefix in the names of the marks that exist.
std::vector<std::string> marked_totals(const std::filesystem::path& prefix) {
  const std::string start = prefix.filename().string();
  std::vector<std::string> totals;
  if (const auto names = list_files(prefix.parent_path().string()))
    for (const std::string& name : *names)
      if (name.starts_with(start)) totals.push_back(name.substr(start.size()));
  return totals;
}

}  // namespace

std::uint64_t read_loss_mark(const std::string& store, const Sha256& stream) {
  std::uint64_t most = 0;
  for (const std::string& text : marked_totals(mark_prefix(store, stream))) {
    std::uint64_t total = 0;
    std::from_chars(text.data(), text.data() + text.size(), total);
    most = std::max(most, total);
  }
  return most;
}

void write_loss_mark(const std::string& store, const Sha256& stream, std::uint64_t total) {
  const std::string prefix = mark_prefix(store, stream);
  std::error_code ignored;
  for (const std::string& text : marked_totals(prefix)) std::filesystem::remove(prefix + text, ignored);
  if (total > 0) std::ofstream(prefix + std::to_string(total)).close();
}

}  // namespace tideline::streams
