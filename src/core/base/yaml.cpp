#include "core/base/yaml.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <exception>
#include <sstream>
#include <unordered_map>
#include <unordered_set>

#include <fmt/format.h>
#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include "core/base/address_parts.h"
#include "core/base/file_text.h"
#include "core/base/first_release.h"
#include "core/base/json.h"
#include "core/base/large_yaml.h"
#include "core/base/limits.h"
#include "core/base/number.h"
#include "core/base/suggest.h"
#include "core/base/text.h"

namespace tideline {

// Not in the unnamed namespace below: YamlNode::Data, which other files know by name, has one.
struct YamlSource {
  std::string file;
  std::string text;
  // odd_typing() of the lines that have any, by number. Readers ask a node for its kind by trying, so an error must not search
  // the text.
  std::unordered_map<int, std::string> odd_lines;
};

namespace {

// From 1.
std::string_view line_of(std::string_view text, int number) {
  for (; number > 1; --number) {
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) return "";
    text.remove_prefix(end + 1);
  }
  return text.substr(0, text.find('\n'));
}

// What people's typing has to do with a mistake that the parser found on this line; else what the parser says.
std::string syntax_error(std::string_view text, int number, const std::string& message) {
  const std::string_view line = line_of(text, number);
  const std::string_view indent = line.substr(0, line.find_first_not_of(" \t"));
  if (line.substr(indent.size()).starts_with("```")) return "found a Markdown code fence (```): remove that line";
  if (indent.find('\t') != std::string_view::npos) return "the line begins with a tab: YAML indents with spaces";
  if (std::string odd = odd_typing(line); !odd.empty()) return message + odd;
  if (message.ends_with("flow not found") && line.find("${") != std::string_view::npos)
    return message + "; inside of { } and [ ], an address with ${NAME} needs quotes";
  if ((message.ends_with("flow not found") || message == "unknown token") && line.find('?') != std::string_view::npos)
    return message + "; inside of { } and [ ], an address with '?' needs quotes";
  for (int above = number - 1; above > 0 && above > number - 10; --above) {
    const std::string_view before = line_of(text, above);
    const std::size_t start = before.find_first_not_of(' ');
    if (start == std::string_view::npos || before[start] == '#') continue;
    if (std::string odd = odd_typing(before); !odd.empty()) return fmt::format("{}; on line {}{}", message, above, odd.substr(1));
    if (before.find(':') == std::string_view::npos && std::isalnum(static_cast<unsigned char>(before[start])) != 0)
      return fmt::format("{}; line {}, '{}', is not a key with a value: write a title as a comment (# ...)", message, above,
                         shown_value(before, 40));
    break;
  }
  if (message == "end of map flow not found") return "a comma or the closing '}' is missing before this";
  if (message == "end of sequence flow not found") return "a comma or the closing ']' is missing before this";
  return message;
}

// JSON is YAML, but whoever writes it wants to hear of JSON's rules.
bool is_json(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\n";
  const std::size_t start = text.find_first_of("{[");
  if (start == std::string_view::npos) return false;
  const std::size_t first = text.find_first_not_of(kBlanks, start + 1);
  const std::string_view before = text.substr(0, start);
  const bool has_comment = before.find("//") != std::string_view::npos || before.find("/*") != std::string_view::npos;
  return first != std::string_view::npos && text[first] == '"' &&
         (has_comment || before.find_first_not_of(kBlanks) == std::string_view::npos);
}

}  // namespace

// One node of the document, already free of duplicates. What an alias names stands in several places of the tree.
struct YamlNode::Data {
  enum class Kind { kMissing, kNull, kScalar, kList, kMap };
  Kind kind = Kind::kMissing;
  bool quoted = false;
  std::string scalar;
  std::vector<std::shared_ptr<const Data>> items;
  std::vector<std::pair<std::string, std::shared_ptr<const Data>>> entries;
  std::shared_ptr<const YamlSource> source;
  int line = 0;
  int column = 0;
  std::size_t size = 1;  // with everything beneath it, as often as it stands there
};

namespace {

using Data = YamlNode::Data;
using Kind = Data::Kind;

Error yaml_error_at(const std::string& file, int line, int column, std::string message, std::string key = {}) {
  return with_place({ErrorCode::kInvalidArgument, std::move(message)},
                    {file, static_cast<std::uint32_t>(line), static_cast<std::uint32_t>(column), std::move(key)});
}

struct YamlError : std::exception {
  YamlError(const std::string& file, int line, int column, std::string message)
      : error(yaml_error_at(file, line, column, std::move(message))) {}
  Error error;
};

// Builds the tree from parser events, so that depth and duplicates are checked while reading.
class Builder final : public YAML::EventHandler {
 public:
  explicit Builder(std::shared_ptr<const YamlSource> source) : source_(std::move(source)) {}

  void OnDocumentStart(const YAML::Mark& mark) override {
    if (root) fail(mark, "found a second YAML document; a file may hold only one");
  }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    auto node = make(mark, Kind::kNull);
    remember(anchor, node);
    add(std::move(node));
  }
  void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    const auto found = anchors_.find(anchor);
    if (found == anchors_.end()) fail(mark, "an alias cannot be used as a key");
    const std::shared_ptr<Data>& named = found->second;
    if (std::find(open_.begin(), open_.end(), named) != open_.end()) fail(mark, "an alias refers to the value that contains it");
    if (!open_.empty() && open_.back()->kind == Kind::kMap && !key_given_.back()) fail(mark, "a key must be plain text");
    add(named);
  }
  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor, const std::string& scalar) override {
    // yaml-cpp gives "?" to plain scalars and "!" to quoted ones; anything else was written by the user.
    if (tag != "?" && tag != "!" && !tag.empty())
      fail(mark, "tags (!name) are not accepted; in Python, write the file with yaml.safe_dump");
    const bool is_quoted = tag == "!";
    const std::string_view value = is_quoted ? std::string_view(scalar) : plain(mark, scalar);
    if (!open_.empty() && open_.back()->kind == Kind::kMap && keys_.back().empty() && !key_given_.back()) {
      if (!seen_.back().emplace(value).second) fail(mark, fmt::format("the key '{}' appears twice", shown_value(value)));
      keys_.back() = value;
      key_given_.back() = true;
      return;
    }
    auto node = make(mark, Kind::kScalar);
    node->scalar = value;
    node->quoted = is_quoted;
    remember(anchor, node);
    add(std::move(node));
  }
  void OnSequenceStart(const YAML::Mark& mark, const std::string&, YAML::anchor_t anchor, YAML::EmitterStyle::value) override {
    open(mark, anchor, Kind::kList);
  }
  void OnSequenceEnd() override { close(); }
  void OnMapStart(const YAML::Mark& mark, const std::string&, YAML::anchor_t anchor, YAML::EmitterStyle::value) override {
    open(mark, anchor, Kind::kMap);
  }
  void OnMapEnd() override { close(); }

  std::shared_ptr<Data> root;

 private:
  [[noreturn]] void fail(const YAML::Mark& mark, const std::string& message) const {
    throw YamlError(source_->file, mark.line + 1, mark.column + 1, message);
  }
  void remember(YAML::anchor_t anchor, const std::shared_ptr<Data>& node) {
    if (anchor != 0) anchors_[anchor] = node;
  }
  // A value without quotes of its own. A no-break space at its ends means as little as a plain one.
  std::string_view plain(const YAML::Mark& mark, std::string_view value) const {
    constexpr std::string_view kNoBreakSpace = "\u00a0";
    while (value.starts_with(kNoBreakSpace)) value.remove_prefix(kNoBreakSpace.size());
    while (value.ends_with(kNoBreakSpace)) value.remove_suffix(kNoBreakSpace.size());
    for (const std::string_view quote : {"\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u201a"})
      if (value.starts_with(quote)) fail(mark, fmt::format("'{}' begins with a typographic quote: type \"", shown_value(value)));
    return value;
  }
  std::shared_ptr<Data> make(const YAML::Mark& mark, Kind kind) const {
    auto node = std::make_shared<Data>();
    node->kind = kind;
    node->source = source_;
    node->line = mark.line + 1;
    node->column = mark.column + 1;
    return node;
  }
  void open(const YAML::Mark& mark, YAML::anchor_t anchor, Kind kind) {
    if (static_cast<int>(open_.size()) >= limits::kConfigDepthMax)
      fail(mark, fmt::format("nested deeper than {} levels", limits::kConfigDepthMax));
    if (!open_.empty() && open_.back()->kind == Kind::kMap && !key_given_.back()) fail(mark, "a key must be plain text");
    auto node = make(mark, kind);
    remember(anchor, node);
    open_.push_back(std::move(node));
    keys_.emplace_back();
    key_given_.push_back(false);
    seen_.emplace_back();
  }
  // A node joins the one around it when it is complete, so that sizes are known.
  void close() {
    std::shared_ptr<Data> node = std::move(open_.back());
    if (node->kind == Kind::kMap) merge(*node);
    open_.pop_back();
    keys_.pop_back();
    key_given_.pop_back();
    seen_.pop_back();
    add(std::move(node));
  }
  // `<<: *name` or `<<: [*a, *b]`: the keys of those maps that this one does not have itself.
  void merge(Data& map) {
    const auto found =
        std::find_if(map.entries.begin(), map.entries.end(), [](const auto& entry) { return entry.first == "<<"; });
    if (found == map.entries.end()) return;
    const std::shared_ptr<const Data> merged = found->second;
    map.entries.erase(found);
    const auto take = [&](const Data& from) {
      if (from.kind != Kind::kMap)
        throw YamlError(source_->file, map.line, map.column, "'<<' takes a map of keys, or a list of them");
      for (const auto& entry : from.entries)
        if (seen_.back().insert(entry.first).second) map.entries.push_back(entry);
    };
    if (merged->kind != Kind::kList) return take(*merged);
    for (const auto& from : merged->items) take(*from);
  }
  void add(std::shared_ptr<Data> node) {
    if (open_.empty()) {
      root = std::move(node);
      return;
    }
    open_.back()->size += node->size;
    // Without aliases a file has fewer values than bytes.
    if (open_.back()->size > limits::kYamlFileBytesMax)
      throw YamlError(source_->file, node->line, node->column,
                      fmt::format("with its aliases expanded, it has more than {} values", limits::kYamlFileBytesMax));
    if (open_.back()->kind == Kind::kList) {
      open_.back()->items.push_back(std::move(node));
    } else {
      if (!key_given_.back()) throw YamlError(source_->file, node->line, node->column, "a key must be plain text");
      open_.back()->entries.emplace_back(std::move(keys_.back()), std::move(node));
      keys_.back().clear();
      key_given_.back() = false;
    }
  }

  std::shared_ptr<const YamlSource> source_;
  std::unordered_map<YAML::anchor_t, std::shared_ptr<Data>> anchors_;
  std::vector<std::shared_ptr<Data>> open_;
  std::vector<std::string> keys_;
  std::vector<bool> key_given_;
  std::vector<std::unordered_set<std::string>> seen_;
};

std::string_view kind_name(Kind kind) {
  switch (kind) {
    case Kind::kMissing: return "nothing";
    case Kind::kNull: return "an empty value";
    case Kind::kScalar: return "a single value";
    case Kind::kList: return "a list";
    case Kind::kMap: return "a map of keys";
  }
  return "something else";
}

// The parser refuses a line that has nothing but a tab, which editors leave behind.
std::string without_blank_tabs(std::string_view text) {
  std::string tidy;
  tidy.reserve(text.size());
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    if (line.find_first_not_of(" \t") != std::string_view::npos) tidy += line;
    if (line.size() < text.size()) tidy += '\n';
    text.remove_prefix(std::min(text.size(), line.size() + 1));
  }
  return tidy;
}

// JSON escapes a character above U+FFFF as two halves, which YAML does not know.
void join_surrogate_pairs(std::string& json) {
  const auto half_at = [&](std::size_t at, unsigned first) -> std::optional<unsigned> {
    unsigned code = 0;
    if (at + 6 > json.size() || json.compare(at, 2, "\\u") != 0) return std::nullopt;
    (void)std::from_chars(json.data() + at + 2, json.data() + at + 6, code, 16);
    return code >= first && code < first + 0x400 ? std::optional(code - first) : std::nullopt;
  };
  std::string joined;
  std::size_t done = 0;
  for (std::size_t at = json.find('\\'); at != std::string::npos; at = json.find('\\', at + 2)) {
    const auto high = half_at(at, 0xd800), low = half_at(at + 6, 0xdc00);
    if (!high || !low) continue;
    joined.append(json, done, at - done).append(fmt::format("\\U{:08x}", 0x10000 + (*high << 10) + *low));
    done = at + 12;
    at += 10;
  }
  if (done > 0) json = joined.append(json, done);
}

std::shared_ptr<const YamlSource> yaml_source(std::string file, std::string_view text) {
  YamlSource source{.file = std::move(file), .text = without_blank_tabs(text), .odd_lines = {}};
  if (is_json(source.text)) join_surrogate_pairs(source.text);
  int number = 1;
  for (std::string_view rest = source.text; !rest.empty(); ++number) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    if (std::any_of(line.begin(), line.end(), [](char c) { return static_cast<unsigned char>(c) > 0x7f; }))
      if (std::string odd = odd_typing(line); !odd.empty()) source.odd_lines.emplace(number, std::move(odd));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
  }
  return std::make_shared<const YamlSource>(std::move(source));
}

// A placeholder for an absent required key, which knows where the surrounding map is, and what stands there that may be it.
std::shared_ptr<const Data> missing_in(const Data& map, std::string slip) {
  auto node = std::make_shared<Data>();
  node->source = map.source;
  node->line = map.line;
  node->column = map.column;
  node->scalar = std::move(slip);
  return node;
}

}  // namespace

Error YamlNode::error(std::string_view message) const {
  if (!data_) return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", path_, message)};
  // What is missing is not on the line of the map that it should be in.
  const auto found = data_->source->odd_lines.find(data_->line);
  std::string odd = data_->kind == Kind::kMissing || found == data_->source->odd_lines.end() ? "" : found->second;
  if (message.find(odd) != std::string_view::npos) odd.clear();
  return yaml_error_at(data_->source->file, data_->line, data_->column, std::string(message) + odd, path_);
}

namespace {

Error wrong_kind(const YamlNode& node, const std::shared_ptr<const Data>& data, std::string_view expected) {
  if (!data || data->kind == Kind::kMissing)
    return node.error(fmt::format("this key is required (expected {}){}", expected, data ? data->scalar : ""));
  if (data->kind == Kind::kScalar) return node.error(fmt::format("expected {}, found '{}'", expected, shown_value(data->scalar)));
  return node.error(fmt::format("expected {}, found {}", expected, kind_name(data->kind)));
}

Error no_number(const YamlNode& node, const std::shared_ptr<const Data>& data, std::string_view expected) {
  if (!data || data->kind != Kind::kScalar) return wrong_kind(node, data, expected);
  return node.error(fmt::format("expected {}, found '{}'{}", expected, shown_value(data->scalar),
                                data->quoted ? "; remove the quotes" : instead_of_number(data->scalar)));
}

std::optional<double> number_in(const std::shared_ptr<const Data>& data) {
  if (!data || data->kind != Kind::kScalar || data->quoted) return std::nullopt;
  double value = 0;
  // The library knows no plus sign.
  const std::string_view text = std::string_view(data->scalar).substr(data->scalar.starts_with('+') ? 1 : 0);
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (status != std::errc() || end != text.data() + text.size() || !std::isfinite(value)) return std::nullopt;
  return value;
}

}  // namespace

Result<std::string> YamlNode::text() const {
  if (!data_ || data_->kind != Kind::kScalar) return wrong_kind(*this, data_, "text");
  return data_->scalar;
}

Result<std::string> YamlNode::text_or(std::string fallback) const {
  if (!present()) return fallback;
  return text();
}

Result<double> YamlNode::number() const {
  if (const std::optional<double> value = number_in(data_)) return *value;
  return no_number(*this, data_, "a finite number");
}

Result<double> YamlNode::number_or(double fallback) const {
  if (!present()) return fallback;
  return number();
}

Result<std::int64_t> YamlNode::integer() const {
  std::int64_t value = 0;
  if (data_ && data_->kind == Kind::kScalar && !data_->quoted) {
    const std::string& text = data_->scalar;
    const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (status == std::errc() && end == text.data() + text.size()) return value;
  }
  // 1.0 and 1e3 are whole numbers too.
  const std::optional<double> number = number_in(data_);
  if (const auto whole = number ? whole_number(*number) : std::nullopt) return *whole;
  return no_number(*this, data_, "a whole number");
}

Result<std::int64_t> YamlNode::integer_or(std::int64_t fallback) const {
  if (!present()) return fallback;
  return integer();
}

Result<bool> YamlNode::boolean_or(bool fallback) const {
  if (!present()) return fallback;
  if (data_->kind == Kind::kScalar) {
    for (const std::string_view word : {"true", "True", "TRUE"})
      if (data_->scalar == word) return true;
    for (const std::string_view word : {"false", "False", "FALSE"})
      if (data_->scalar == word) return false;
  }
  return wrong_kind(*this, data_, "true or false");
}

Result<double> YamlNode::bandwidth_bytes_per_s() const {
  TIDELINE_TRY(const std::string value, text());
  auto parsed = parse_bandwidth_bytes_per_s(value);
  if (!parsed) return error(parsed.error().message);
  if (*parsed <= 0) return error("a bandwidth must be above 0");
  return *parsed;
}

Result<Millis> YamlNode::duration_or(Millis fallback) const {
  if (!present()) return fallback;
  TIDELINE_TRY(const std::string value, text());
  auto parsed = parse_duration(value);
  if (!parsed) return error(parsed.error().message);
  return *parsed;
}

Result<Bytes> YamlNode::bytes_or(Bytes fallback) const {
  if (!present()) return fallback;
  TIDELINE_TRY(const std::string value, text());
  auto parsed = parse_bytes(value);
  if (!parsed) return error(parsed.error().message);
  return *parsed;
}

Result<std::vector<YamlNode>> YamlNode::list() const {
  if (!data_ || data_->kind != Kind::kList) return wrong_kind(*this, data_, "a list");
  std::vector<YamlNode> nodes;
  for (std::size_t i = 0; i < data_->items.size(); ++i) nodes.emplace_back(data_->items[i], fmt::format("{}[{}]", path_, i));
  return nodes;
}

Result<YamlMap> YamlNode::map() const {
  if (!data_ || data_->kind != Kind::kMap) return wrong_kind(*this, data_, "a map of keys");
  return YamlMap(data_, path_);
}

YamlNode YamlMap::optional(std::string_view key) {
  known_.emplace(key);
  const std::string path = path_.empty() ? std::string(key) : fmt::format("{}.{}", path_, key);
  for (const auto& [name, node] : data_->entries)
    if (name == key) return YamlNode(node, path);
  return YamlNode(nullptr, path);
}

YamlNode YamlMap::required(std::string_view key) {
  YamlNode node = optional(key);
  if (node.present()) return node;
  std::string slip;
  for (const auto& [name, entry] : data_->entries)
    if (!known_.contains(name) && is_slip_of(name, key)) slip = fmt::format("; is '{}' a misspelling of it?", shown_value(name));
  return YamlNode(missing_in(*data_, std::move(slip)), path_.empty() ? std::string(key) : fmt::format("{}.{}", path_, key));
}

std::vector<std::pair<std::string, YamlNode>> YamlMap::entries() const {
  std::vector<std::pair<std::string, YamlNode>> all;
  for (const auto& [key, node] : data_->entries)
    all.emplace_back(key, YamlNode(node, fmt::format("{}{}{}", path_, path_.empty() ? "" : ".",
                                                     looks_like_url(key) ? shown_address(key) : key)));
  return all;
}

Status YamlMap::finish() const {
  for (const auto& [name, node] : data_->entries) {
    if (known_.contains(name)) continue;
    const std::vector<std::string_view> candidates(known_.begin(), known_.end());
    return YamlNode(node, path_).error(fmt::format("unknown key '{}'{}", shown_value(name), instead_of(name, candidates)));
  }
  return {};
}

namespace {

Result<YamlNode> parse_documents(std::string_view bytes, std::string_view name, bool may_have_more,
                                 std::uint64_t bytes_max = limits::kYamlFileBytesMax) {
  const std::string file(name);
  if (bytes.size() > bytes_max)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: larger than {}", file, format_bytes(bytes_max))};
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(bytes, name, storage));
  // yaml-cpp may keep all tokens of a flow collection at once, so a long text may have no more of them than a short one can.
  const auto is_indicator = [](char c) { return std::string_view("[]{},:?&*!").find(c) != std::string_view::npos; };
  if (static_cast<std::uint64_t>(std::count_if(text.begin(), text.end(), is_indicator)) > limits::kYamlFileBytesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: more than {} values", file, limits::kYamlFileBytesMax)};
  // Its parser recurses for each open bracket; a cheap bound on nesting keeps it off the end of the stack. Keras' class index has
  // a list for each class.
  const std::size_t brackets_max = 20'000 + (bytes_max > limits::kYamlFileBytesMax ? limits::kLabelsMax : 0);
  if (static_cast<std::size_t>(std::count(text.begin(), text.end(), '[') + std::count(text.begin(), text.end(), '{')) >
      brackets_max)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: too many brackets", file)};
  int depth = 0;
  for (const char c : text) {
    if (c == '[' || c == '{') ++depth;
    if ((c == ']' || c == '}') && depth > 0) --depth;
    if (depth > 4 * limits::kConfigDepthMax)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: nested too deeply", file)};
  }
  const auto source = yaml_source(file, text);
  const auto mistake = [&](Error error) {
    if (is_json(source->text))
      if (auto json = parse_json(source->text, file); !json) return std::move(json).error();
    return error;
  };
  try {
    std::istringstream stream(source->text);
    YAML::Parser parser(stream);
    Builder builder(source);
    if (!parser.HandleNextDocument(builder) || !builder.root)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: the file is empty", file)};
    if (!may_have_more) (void)parser.HandleNextDocument(builder);  // says where a second document begins
    return YamlNode(builder.root, "");
  } catch (const YamlError& thrown) {
    // A comment of JSON's friends may pass for a key.
    return source->text.starts_with('/') ? mistake(thrown.error) : thrown.error;
  } catch (const YAML::Exception& error) {
    return mistake(yaml_error_at(file, error.mark.line + 1, error.mark.column + 1,
                                 syntax_error(source->text, error.mark.line + 1, error.msg)));
  } catch (const std::exception& error) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", file, error.what())};
  }
}

}  // namespace

Result<YamlNode> parse_yaml(std::string_view text, std::string_view name) { return parse_documents(text, name, false); }
Result<YamlNode> parse_large_yaml(std::string_view text, std::string_view name) {
  return parse_documents(text, name, false, kLargeYamlBytesMax);
}
Result<YamlNode> parse_first_yaml(std::string_view text, std::string_view name) { return parse_documents(text, name, true); }

}  // namespace tideline
