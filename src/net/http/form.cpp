#include "net/http/form.h"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/trim.h"

namespace tideline::http {
namespace {

constexpr std::string_view kLineEnd = "\r\n";
constexpr std::string_view kMultipart = "multipart/form-data";
constexpr std::string_view kUrlEncoded = "application/x-www-form-urlencoded";

Error bad_form(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// What stands before a part's content: lines of "Name: value".
Result<FormPart> read_head(std::string_view head) {
  while (!head.empty()) {
    const std::size_t end = std::min(head.find(kLineEnd), head.size());
    const std::string_view line = head.substr(0, end);
    head.remove_prefix(std::min(end + kLineEnd.size(), head.size()));
    const std::size_t colon = line.find(':');
    if (colon == std::string_view::npos || !is_same_word(trimmed(line.substr(0, colon)), "content-disposition")) continue;
    const std::string_view value = line.substr(colon + 1);
    auto name = parameter_of(value, "name");
    if (!name) break;
    return FormPart{.name = std::move(*name), .file = parameter_of(value, "filename").value_or(""), .content = {}};
  }
  return bad_form("a part of the form has no name: each needs a line 'Content-Disposition: form-data; name=\"..\"'");
}

std::string_view media_type(std::string_view content_type) { return trimmed(content_type.substr(0, content_type.find(';'))); }

std::string url_decoded(std::string_view text) {
  std::string decoded;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char* const digits = text.data() + i + 1;
    unsigned char byte = 0;
    if (text[i] == '%' && i + 2 < text.size() && std::from_chars(digits, digits + 2, byte, 16).ptr == digits + 2) {
      decoded += static_cast<char>(byte);
      i += 2;
    } else {
      decoded += text[i] == '+' ? ' ' : text[i];
    }
  }
  return decoded;
}

// After an error, `parts` has those that came before it.
Status read_parts(std::string_view content_type, std::string_view body, std::vector<FormPart>& parts) {
  const std::string_view type = media_type(content_type);
  if (!is_same_word(type, kMultipart))
    return bad_form(fmt::format("expected a form with a file (multipart/form-data), got {}",
                                type.empty() ? "a request without a Content-Type" : "'" + printable(type) + "'"));
  const auto boundary = parameter_of(content_type, "boundary");
  if (!boundary || boundary->empty() || boundary->size() > limits::kFormBoundaryBytesMax)
    return bad_form(fmt::format("the Content-Type has no boundary of 1 to {} characters", limits::kFormBoundaryBytesMax));
  // The first one may stand at the very beginning.
  const std::string mark = "\r\n--" + *boundary;
  std::size_t at = 0;
  if (body.starts_with(std::string_view(mark).substr(kLineEnd.size()))) {
    at = mark.size() - kLineEnd.size();
  } else {
    at = body.find(mark);
    if (at == std::string_view::npos) return bad_form("the form does not contain the boundary given in its Content-Type");
    at += mark.size();
  }
  while (!body.substr(at).starts_with("--")) {
    if (parts.size() == limits::kFormPartsMax)
      return bad_form(fmt::format("the form has more than {} fields", limits::kFormPartsMax));
    at = std::min(body.find_first_not_of(" \t", at), body.size());
    if (!body.substr(at).starts_with(kLineEnd)) return bad_form("the form ends too early, or its boundary is part of a file");
    // A part without a head begins with an empty line.
    const std::size_t head_end = body.substr(at, limits::kFormHeadBytesMax).find("\r\n\r\n");
    if (head_end == std::string_view::npos)
      return bad_form(
          fmt::format("a part of the form has missing headers, or more than {} bytes of them", limits::kFormHeadBytesMax));
    const std::string_view head = body.substr(at, head_end);
    TIDELINE_TRY(FormPart part, read_head(head.substr(std::min(kLineEnd.size(), head.size()))));
    at += head_end + 2 * kLineEnd.size();
    // An empty content may share its line end with the head.
    std::size_t end = body.find(mark, at - kLineEnd.size());
    if (end == std::string_view::npos) return bad_form(fmt::format("the form ends within '{}'", printable(part.name)));
    part.content = body.substr(at, std::max(end, at) - at);
    parts.push_back(std::move(part));
    at = end + mark.size();
  }
  return {};
}

}  // namespace

std::string_view trimmed(std::string_view text) { return trim(text, " \t"); }

bool is_same_word(std::string_view a, std::string_view b) { return a.size() == b.size() && lower_case(a) == lower_case(b); }

std::optional<std::string> parameter_of(std::string_view value, std::string_view name) {
  std::size_t at = value.find(';');
  while (at < value.size()) {
    ++at;  // behind the semicolon
    const std::size_t equals = value.find_first_of("=;", at);
    if (equals == std::string_view::npos) return std::nullopt;
    if (value[equals] == ';') {
      at = equals;
      continue;
    }
    const bool is_wanted = is_same_word(trimmed(value.substr(at, equals - at)), name);
    at = std::min(value.find_first_not_of(" \t", equals + 1), value.size());
    std::string text;
    if (at < value.size() && value[at] == '"') {
      // Some write the backslashes of a path as they are, so only those before a quote and another backslash are no text.
      for (++at; at < value.size() && value[at] != '"'; ++at) {
        if (value[at] == '\\' && at + 1 < value.size() && (value[at + 1] == '"' || value[at + 1] == '\\')) ++at;
        text += value[at];
      }
      at = std::min(value.find(';', at), value.size());
    } else {
      const std::size_t end = std::min(value.find(';', at), value.size());
      text = trimmed(value.substr(at, end - at));
      at = end;
    }
    if (is_wanted) return text;
  }
  return std::nullopt;
}

Result<std::vector<FormPart>> parse_form(std::string_view content_type, std::string_view body) {
  std::vector<FormPart> parts;
  TIDELINE_CHECK_OK(read_parts(content_type, body, parts));
  return parts;
}

bool is_form(std::string_view content_type) {
  return is_same_word(media_type(content_type), kMultipart) || is_same_word(media_type(content_type), kUrlEncoded);
}

std::optional<std::string> find_field(std::string_view content_type, std::string_view body, bool is_complete,
                                      std::string_view name) {
  if (is_same_word(media_type(content_type), kUrlEncoded)) {
    // The last pair may be cut off.
    const auto value = query_value(is_complete ? body : body.substr(0, body.rfind('&') + 1), name);
    return value ? std::optional(url_decoded(*value)) : std::nullopt;
  }
  std::vector<FormPart> parts;
  (void)read_parts(content_type, body, parts);
  const FormPart* const part = find_part(parts, name);
  return part == nullptr ? std::nullopt : std::optional(std::string(part->content));
}

std::optional<std::string_view> query_value(std::string_view query, std::string_view name) {
  while (!query.empty()) {
    const std::string_view pair = query.substr(0, query.find('&'));
    if (pair.substr(0, pair.find('=')) == name) return pair.substr(std::min(name.size() + 1, pair.size()));
    query.remove_prefix(std::min(pair.size() + 1, query.size()));
  }
  return std::nullopt;
}

const FormPart* find_part(const std::vector<FormPart>& parts, std::string_view name) {
  const auto found = std::find_if(parts.begin(), parts.end(), [&](const FormPart& part) { return part.name == name; });
  return found == parts.end() ? nullptr : &*found;
}

}  // namespace tideline::http
