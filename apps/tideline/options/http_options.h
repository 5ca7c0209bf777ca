// The flags that protect a command's HTTP listeners: --api-key-file, --login-file, --https-certificate and --https-key. They
// apply to all listeners of the process.
//
//   add_http_options(*command, arguments->http);
//   TIDELINE_TRY(const http::Security security, http::open_security(arguments.http));
//   TIDELINE_TRY(const auto server, http::Server::open({.listen = address, .security = security}, handler));
//   warn_if_exposed("the metrics endpoint", server->address(), security);
//   fmt::print(stderr, "metrics at {}/metrics\n", security.url(server->address()));
#pragma once

#include <string_view>

#include "cli/command_line.h"
#include "core/base/address.h"
#include "core/base/result.h"
#include "net/http/security.h"

namespace tideline::app {

void add_http_options(CLI::App& command, http::SecurityFiles& files);
// For a command that opens no listener: kInvalidArgument if one of the flags is given. `needs`: "--metrics".
Status refuse_http_options(const http::SecurityFiles& files, std::string_view needs);
// Logs Security::exposure(), if there is any.
void warn_if_exposed(std::string_view what, const Address& address, const http::Security& security);

}  // namespace tideline::app
