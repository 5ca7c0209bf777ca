#include "runtime/events/saved_answers.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <string_view>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "net/results/result_json.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;

// "12" behind `before` and in front of `after`: a number as fmt writes it.
bool is_numbered(std::string_view name, std::string_view before, std::string_view after) {
  if (!name.starts_with(before) || !name.ends_with(after) || name.size() <= before.size() + after.size()) return false;
  const std::string_view digits = name.substr(before.size(), name.size() - before.size() - after.size());
  return std::all_of(digits.begin(), digits.end(), [](char c) { return c >= '0' && c <= '9'; }) &&
         (digits.size() == 1 || digits.front() != '0');
}

enum class Author { kOther, kAny, kOurs };

// NumPy writes a shape as (1, 6), write_npy() as (1,6,); both write (6,) and ().
Author author_of(const fs::path& path) {
  std::array<char, 256> head{};
  std::ifstream file(path, std::ios::binary);
  file.read(head.data(), head.size());
  const std::string_view text(head.data(), static_cast<std::size_t>(file.gcount()));
  constexpr std::string_view kShape = "'fortran_order': False, 'shape': (";
  const std::size_t at = text.find(kShape);
  if (!text.starts_with("\x93NUMPY") || at == std::string_view::npos) return Author::kOther;
  const std::string_view shape = text.substr(at + kShape.size(), text.find(')', at) - at - kShape.size());
  if (shape.find(' ') != std::string_view::npos) return Author::kOther;
  return std::count(shape.begin(), shape.end(), ',') > 1 ? Author::kOurs : Author::kAny;
}

bool is_our_json(const fs::path& path) {
  const auto text = read_file(path.string(), limits::kModelFileBytesMax);
  if (!text) return false;
  const auto json = nlohmann::json::parse(*text, nullptr, false);
  if (!json.is_object() || json.empty()) return false;
  constexpr std::array<std::string_view, 15> kKeys{"coordinates", "picture",    "pictures", "boxes",    "classes",
                                                   "rows",        "exit",       "gate",     "repeated", "age_ms",
                                                   "text",        "text_score", "shared",   "variant",  "truncated"};
  return std::all_of(json.items().begin(), json.items().end(),
                     [&](const auto& item) { return std::find(kKeys.begin(), kKeys.end(), item.key()) != kKeys.end(); });
}

Author author_of(const fs::directory_entry& entry) {
  std::error_code error;
  const std::string name = entry.path().filename().string();
  if (entry.symlink_status(error).type() != fs::file_type::regular) return Author::kOther;
  if (name == "answer.json") return is_our_json(entry.path()) ? Author::kOurs : Author::kOther;
  return is_numbered(name, "output", ".npy") ? author_of(entry.path()) : Author::kOther;
}

std::vector<fs::directory_entry> entries_of(const fs::path& folder) {
  std::vector<fs::directory_entry> entries;
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error))
    entries.push_back(*entry);
  return entries;
}

}  // namespace

std::vector<std::string> remove_saved_answer(const std::string& folder) {
  std::vector<std::string> left;
  std::error_code error;
  for (const fs::directory_entry& entry : entries_of(folder)) {
    const Author author = author_of(entry);
    if (author == Author::kOurs) fs::remove(entry.path(), error);
    if (author == Author::kAny) left.push_back(entry.path().filename().string());
    if (author != Author::kOther || !is_numbered(entry.path().filename().string(), "again", "") ||
        entry.symlink_status(error).type() != fs::file_type::directory)
      continue;
    const std::vector<fs::directory_entry> inner = entries_of(entry.path());
    const auto is_answer = [](const fs::directory_entry& file) { return author_of(file) != Author::kOther; };
    if (inner.empty() || !std::all_of(inner.begin(), inner.end(), is_answer)) continue;
    for (const fs::directory_entry& file : inner) fs::remove(file.path(), error);
    // Only when nothing has come meanwhile.
    fs::remove(entry.path(), error);
  }
  return left;
}

Status save_answer(const std::string& folder, const LoadedModel& loaded, const ModelSignature& signature,
                   const std::vector<Tensor>& outputs, std::span<const SeenPicture> pictures, const ResultOrigin& origin,
                   const SecondResults* second) {
  TIDELINE_CHECK_OK(make_folders(folder));
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    TIDELINE_TRY(const std::string bytes, write_npy(view(outputs[i])));
    TIDELINE_CHECK_OK(write_file_atomic(fmt::format("{}/output{}.npy", folder, i), bytes));
  }
  const ModelResult result = with_second_results(decode_result(signature, outputs, pictures), second);
  const bool is_arrays = !is_decoded(result);
  if (is_arrays && origin.exit.empty() && origin.variant.empty() && loaded.exits.empty() && loaded.gates.empty()) return {};
  auto json = is_arrays ? nlohmann::ordered_json::object() : result_json(result);
  json["exit"] = nullptr;
  add_origin(origin, json);
  constexpr auto kReplace = nlohmann::ordered_json::error_handler_t::replace;
  return write_file_atomic(folder + "/answer.json", json.dump(2, ' ', false, kReplace) + "\n");
}

}  // namespace tideline
