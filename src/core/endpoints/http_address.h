// Addresses of HTTP servers, checked by libcurl, which also calls them. Pure.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::answers {

// http:// and https:// alone, as url_of() writes them. The error repeats nothing of the text.
Status check_http_address(const std::string& url);

}  // namespace tideline::answers
