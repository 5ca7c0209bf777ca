// Forms as browsers, recorders and scripts send them with files (multipart/form-data, RFC 7578). Pure; thread-safe.
//
//   TIDELINE_TRY(const auto parts, parse_form(request.header("content-type"), request.body));
//   if (const FormPart* const image = find_part(parts, "image")) use(image->content);
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::http {

struct FormPart {
  std::string name;
  std::string file;          // the name that the sender gave it; empty: a plain field, or none was given
  std::string_view content;  // lies in the body
};

// `body` must outlive the parts. kInvalidArgument for another type, a form that lacks its end, a part without a name, and more
// than limits::kFormPartsMax of them.
Result<std::vector<FormPart>> parse_form(std::string_view content_type, std::string_view body);
// The first of that name; null: there is none.
const FormPart* find_part(const std::vector<FormPart>& parts, std::string_view name);
// Whether the type is multipart/form-data or application/x-www-form-urlencoded.
bool is_form(std::string_view content_type);
// The first field of that name in a form of either type, of which only the start may have arrived. Nothing: it is absent, has not
// arrived whole, or follows an error.
std::optional<std::string> find_field(std::string_view content_type, std::string_view body, bool is_complete,
                                      std::string_view name);
// The undecoded value of the first NAME=VALUE of that name in a query.
std::optional<std::string_view> query_value(std::string_view query, std::string_view name);

// A parameter of a header's value: `form-data; name="image"` has `name`. Names in whatever case, values with or without quotes.
std::optional<std::string> parameter_of(std::string_view value, std::string_view name);
// Letters of ASCII in whatever case.
bool is_same_word(std::string_view a, std::string_view b);
// Without spaces and tabs at either end.
std::string_view trimmed(std::string_view text);

}  // namespace tideline::http
