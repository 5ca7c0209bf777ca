// The flags that protect a command's HTTP listeners: --api-key-file, --login-file, --https-certificate and --https-key. They
// replace what http::protect() generates.
#pragma once

#include <string_view>

#include "cli/command_line.h"
#include "core/base/result.h"
#include "net/http/protection.h"

namespace tideline::app {

void add_http_options(CLI::App& command, http::SecurityFiles& files);
// For a command that opens no listener: kInvalidArgument if one of the flags is given. `needs`: "--metrics".
Status refuse_http_options(const http::SecurityFiles& files, std::string_view needs);

}  // namespace tideline::app
