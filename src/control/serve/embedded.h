// What the build puts into the server.
#pragma once

#include <string_view>

namespace tideline::serve {

std::string_view server_version();
// The text of openapi.json.
std::string_view openapi_document();

}  // namespace tideline::serve
