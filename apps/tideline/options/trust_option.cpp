#include "trust_option.h"

#include "net/authority/renewer.h"

namespace tideline::app {

void add_trust_option(CLI::App& command, Context& context) {
  command
      .add_option_function<std::string>(
          "--trust",
          [&context](const std::string& folder) {
            // An unset shell variable must not turn TLS off.
            if (folder.empty()) CLI::refuse("--trust", "the name of the folder is empty");
            context.trust_folder = folder;
          },
          "Use the certificate, key and authority in this folder instead of the account's, also on loopback "
          "(docs/operate/security.md)")
      ->type_name("FOLDER");
  add_open_to_option(command, context);
}

void add_open_to_option(CLI::App& command, Context& context) {
  command
      .add_option_function<std::vector<std::string>>(
          "--open-to",
          [&context](const std::vector<std::string>& texts) {
            auto networks = parse_networks(texts);
            if (!networks) CLI::refuse("--open-to", networks.error().message);
            context.open_to = std::move(*networks);
          },
          "Exchange data with this network unencrypted and without credentials (repeatable; docs/operate/security.md)")
      ->type_name("CIDR")
      ->expected(1)
      ->take_all();
}

Status with_trust(Context& context, const std::function<Status()>& body) {
  if (!context.trust_folder.empty()) {
    TIDELINE_TRY(context.credentials, authority::open_renewing(context.trust_folder));
  }
  Status status = body();
  context.credentials = nullptr;
  return status;
}

}  // namespace tideline::app
