#include "models/load/characters.h"

#include <algorithm>
#include <string_view>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/model/file_facts.h"

namespace tideline {
namespace {

Result<std::vector<std::string>> parse_characters(std::string_view bytes, const std::string& name) {
  std::string storage;
  TIDELINE_TRY(std::string_view text, text_of(bytes, name, storage));
  std::vector<std::string> lines;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    if (lines.size() == limits::kLabelsMax || end > limits::kLabelBytesMax)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}:{}: expected one character on each of at most {} lines", name,
                                                            lines.size() + 1, limits::kLabelsMax)};
    lines.emplace_back(text.substr(0, end));
    if (lines.back().ends_with('\r')) lines.back().pop_back();
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

}  // namespace

bool is_recogniser(const std::vector<OutputStep>& steps) { return !steps.empty() && steps.back().kind == OutputKind::kCtc; }

Result<std::vector<std::string>> read_characters(const std::string& file) {
  TIDELINE_TRY(const std::string bytes, read_file(file, limits::kConfigFileBytesMax));
  return parse_characters(bytes, printable(file, 400));
}

Result<std::vector<std::string>> characters_in(const Model& model) {
  const FileFacts facts = file_facts(model);
  const auto found = facts.metadata.find("character");
  if (found == facts.metadata.end()) return std::vector<std::string>();
  return parse_characters(found->second, "the model's metadata `character`");
}

Status settle_characters(const Model& model, const Chain& chain, std::vector<std::string>& characters) {
  if (characters.empty()) {
    TIDELINE_TRY(characters, characters_in(model));
  }
  if (characters.empty())
    return Error{ErrorCode::kInvalidArgument,
                 "the model lists no characters for the step 'ctc': give a file with one character per line as `labels`"};
  const std::int64_t classes = chain.cuts[chain.block_count() - 1].tensors[0].shape.back();
  if (classes > 0 && static_cast<std::size_t>(classes) <= characters.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("there are {} characters, and the model knows {}: it is the list of another network",
                             characters.size(), classes - 1)};
  return {};
}

}  // namespace tideline
