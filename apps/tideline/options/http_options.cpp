#include "http_options.h"

#include <array>
#include <string>

#include <fmt/format.h>

namespace tideline::app {
namespace {

struct HttpFlag {
  const char* name;
  std::string http::SecurityFiles::*path;
  const char* help;
};

constexpr std::array kHttpFlags{
    HttpFlag{"--api-key-file", &http::SecurityFiles::api_keys,
             "Require one of the keys in this file, one per line, instead of a generated one. They open no dashboard"},
    HttpFlag{"--login-file", &http::SecurityFiles::logins,
             "Require a login from this file (htpasswd -B). It posts no pictures or readings"},
    HttpFlag{"--https-certificate", &http::SecurityFiles::certificate,
             "Serve HTTPS with this certificate chain (PEM; default beyond loopback: a generated one)"},
    HttpFlag{"--https-key", &http::SecurityFiles::key, "Private key of --https-certificate (PEM)"}};

}  // namespace

void add_http_options(CLI::App& command, http::SecurityFiles& files) {
  for (const HttpFlag& flag : kHttpFlags) {
    const auto take = [&files, flag](const std::string& path) {
      // An unset shell variable must not turn the protection off.
      if (path.empty()) CLI::refuse(flag.name, "the file name is empty");
      files.*flag.path = path;
    };
    command.add_option_function<std::string>(flag.name, take, flag.help)->type_name("FILE");
  }
}

Status refuse_http_options(const http::SecurityFiles& files, std::string_view needs) {
  for (const HttpFlag& flag : kHttpFlags)
    if (!(files.*flag.path).empty()) return Error{ErrorCode::kInvalidArgument, fmt::format("{} needs {}", flag.name, needs)};
  return {};
}

}  // namespace tideline::app
