// tideline trust: a certificate authority for a site.
#include <cstdio>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/site/invitations.h"
#include "core/base/log_level.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/private_file.h"
#include "net/access/account.h"
#include "net/authority/authority.h"
#include "net/authority/issuer.h"
#include "net/authority/join.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"
#include "options/log_option.h"
#include "options/site_options.h"
#include "trust_show.h"

namespace tideline::app {
namespace {

using authority::Authority;

struct TrustArguments {
  std::string folder;
  std::string name;
  std::string role;
  std::string out;
  std::string valid;
  std::string expires;
  std::string issuer;
  std::string serial;
  std::string listen = "127.0.0.1:7410";
  std::string token_file = "-";
  std::string timeout = "30s";
  std::vector<std::string> hosts;
  bool all = false;
};

Result<authority::Seconds> lifetime_option(std::string_view option, const std::string& text, authority::Seconds fallback) {
  if (text.empty()) return fallback;
  const auto time = parse_duration(text);
  if (!time) return with_context(time.error(), option);
  if (*time < authority::Seconds(1))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} '{}': the minimum is 1s", option, printable(text))};
  return std::chrono::round<authority::Seconds>(*time);
}

Result<authority::Grant> grant_of(const TrustArguments& options, authority::Seconds default_lifetime) {
  TIDELINE_TRY(const authority::Seconds lifetime, lifetime_option("--valid", options.valid, default_lifetime));
  return authority::Grant{{options.name, trust::parse_role(options.role).value_or(trust::Role::kObserver), options.hosts},
                          lifetime};
}

Status trust_init(const TrustArguments& options, const Context& context) {
  TIDELINE_TRY(const Authority created, Authority::create(options.folder));
  const std::string fingerprint = trust::fingerprint(created.root()).hex();
  print_trust_result(context, {{"folder", options.folder}, {"fingerprint", fingerprint}},
                     fmt::format("created an authority in {}\nfingerprint {}\nKeep this folder private, and back it up.",
                                 options.folder, fingerprint));
  return {};
}

Status trust_issue(const TrustArguments& options, const Context& context) {
  std::optional<Address> issuer;
  if (!options.issuer.empty()) {
    TIDELINE_TRY(issuer, authority::parse_issuer(options.issuer));
  }
  TIDELINE_TRY(const auto grant, grant_of(options, issuer ? authority::kRenewedLifetime : authority::kManualLifetime));
  TIDELINE_TRY(const Authority opened, Authority::open(options.folder));
  TIDELINE_TRY(const trust::Identity identity, opened.issue(grant, options.out, issuer));
  print_new_folder(context, options.out, identity);
  return {};
}

Status trust_revoke(const TrustArguments& options, const Context& context) {
  if (options.name.empty() == options.serial.empty()) return Error{ErrorCode::kInvalidArgument, "give either a NAME or --serial"};
  TIDELINE_TRY(const Authority opened, Authority::open(options.folder));
  TIDELINE_TRY(const auto revoked,
               options.name.empty() ? opened.revoke_serial(options.serial) : opened.revoke_name(options.name));
  if (!options.name.empty()) site::withdraw_invitation(options.folder, options.name);
  nlohmann::json certificates = nlohmann::json::array();
  for (const trust::Identity& identity : revoked.certificates) certificates.push_back(identity_json(identity));
  const std::string list = authority::file_in(options.folder, trust::kRevokedFile);
  nlohmann::json result{{"certificates", certificates}, {"tokens", revoked.tokens}, {"revocation_list", list}};
  std::string text = fmt::format("revoked {} certificate(s) and {} unused token(s)\n", certificates.size(), revoked.tokens);
  if (!revoked.unknown_serial.empty()) {
    result["unknown_serial"] = revoked.unknown_serial;
    text = fmt::format("revoked the serial number {}\nThe ledger has no such certificate, so check the number.\n",
                       revoked.unknown_serial);
  }
  if (!options.name.empty())
    text += "Certificates of this name that the ledger lacks, as after a restore, are revoked too.\n";
  else
    text += "After a restore from a backup, revoke the name too: the ledger may lack renewals.\n";
  print_trust_result(
      context, result,
      fmt::format("{}Folders with an issuer fetch the list within about a minute. Copy {} into all others.", text, list));
  return {};
}

Status trust_token(const TrustArguments& options, const Context& context) {
  TIDELINE_TRY(const auto grant, grant_of(options, authority::kRenewedLifetime));
  TIDELINE_TRY(const auto expires_in, lifetime_option("--expires", options.expires, authority::kTokenLifetime));
  TIDELINE_TRY(const Authority opened, Authority::open(options.folder));
  const trust::WallTime expires = trust::wall_now() + expires_in;
  TIDELINE_TRY(const authority::Token token, opened.make_token(grant, expires_in));
  const std::string text = format_token(token);
  nlohmann::json result{{"name", options.name}, {"role", options.role}, {"expires", time_json(expires)}};
  if (options.out.empty()) {
    result["token"] = text;
    print_trust_result(context, result, text);
    return {};
  }
  TIDELINE_CHECK_OK(write_private_file(options.out, text + "\n"));
  result["file"] = options.out;
  print_trust_result(context, result,
                     fmt::format("wrote a token for the {} '{}' to {}; it works once, until {}", options.role, options.name,
                                 options.out, trust::format_time(expires)));
  return {};
}

Status trust_serve(const TrustArguments& options, const Context& context) {
  if (context.quiet) set_default_log_level(LogLevel::kError);
  TIDELINE_TRY(const Address address, parse_address(options.listen));
  TIDELINE_TRY(Authority opened, Authority::open(options.folder));
  TIDELINE_TRY(const auto issuer, authority::Issuer::listen(std::move(opened), address));
  fmt::print("listening on {}\n", to_string(issuer->address()));
  std::fflush(stdout);
  issuer->run(context.interrupted);
  return {};
}

Status trust_join(const TrustArguments& options, const Context& context) {
  if (context.quiet) set_default_log_level(LogLevel::kError);
  TIDELINE_TRY(const Address issuer, authority::parse_issuer(options.issuer));
  TIDELINE_TRY(const Millis timeout, parse_seconds(options.timeout));
  if (options.out.empty() && account::has_invited())
    return with_fix({ErrorCode::kInvalidArgument, "this account has invited machines, which would no longer know it"},
                    "join into a folder with --out, and use that with --trust");
  TIDELINE_TRY(const std::string folder, options.out.empty() ? account::joined_folder() : options.out);
  const authority::JoinOptions joining{.issuer = issuer,
                                       .token_file = options.token_file,
                                       .folder = folder,
                                       .patience = std::chrono::duration_cast<Nanos>(timeout),
                                       .keeps_authority = options.out.empty()};
  TIDELINE_TRY(const trust::Identity identity, authority::join(joining, context.interrupted));
  print_new_folder(context, folder, identity);
  return {};
}

void add_grant_options(CLI::App& command, TrustArguments& options, const std::string& default_lifetime) {
  command.add_option("name", options.name, "The holder's name; for a node, its name in the cluster file")->required();
  command
      .add_option("--role", options.role,
                  "observer reads status; caller also deploys and runs models; node also serves and forwards")
      ->check(CLI::IsMember({"node", "caller", "observer"}))
      ->required();
  command
      .add_option("--valid", options.valid,
                  fmt::format("Lifetime of the certificate, such as 30s, 12h or 90d (default: {})", default_lifetime))
      ->type_name("DURATION");
  command.add_option("--host", options.hosts, "A DNS name or IP address at which the holder serves HTTPS (repeatable)")
      ->type_name("HOST");
}

}  // namespace

void add_trust_command(CLI::App& app, Context& context) {
  auto* group = app.add_subcommand("trust", "Create, renew and revoke the certificates of a site");
  group->require_subcommand(1);
  group->footer(
      "Examples:\n"
      "  tideline trust init ca\n"
      "  tideline trust issue ca gateway --role node --out gateway-trust\n"
      "  tideline trust show ca");
  const auto options = std::make_shared<TrustArguments>();
  const auto add = [&](const std::string& name, const std::string& description, const std::string& footer,
                       Status (*body)(const TrustArguments&, const Context&)) {
    auto* command = group->add_subcommand(name, description);
    command->footer(footer);
    on_run(*command, context, [options, &context, body]() -> Status {
      // A site has its authority in trust/authority.
      if (const std::string folder = site::path_in(options->folder, "../.."); !options->folder.empty() && site::is_site(folder))
        TIDELINE_CHECK_OK(enter_site(context, folder));
      return body(*options, context);
    });
    return command;
  };
  const auto add_authority = [&](CLI::App& command) {
    command.add_option("dir", options->folder, "The authority's folder")->required();
  };

  auto* init = add("init", "Create a certificate authority in a folder", "Examples:\n  tideline trust init ca", trust_init);
  add_authority(*init);

  auto* issue = add("issue", "Write a trust folder with a new key and certificate",
                    "Examples:\n"
                    "  tideline trust issue ca gateway --role node --out gateway-trust\n"
                    "  tideline trust issue ca laptop --role caller --out laptop-trust --issuer 192.0.2.30:7410",
                    trust_issue);
  add_authority(*issue);
  add_grant_options(*issue, *options, "365d, or 90d with --issuer");
  issue->add_option("--out", options->out, "The trust folder to write")->type_name("FOLDER")->required();
  issue->add_option("--issuer", options->issuer, "Renew and fetch revocations from `tideline trust serve` at this address")
      ->type_name("HOST:PORT");

  auto* token = add("token", "Create a token with which one host can join",
                    "Examples:\n  tideline trust token ca gateway --role node --out gateway.token", trust_token);
  add_authority(*token);
  add_grant_options(*token, *options, "90d");
  token->add_option("--expires", options->expires, "Time within which the token must be used (default: 1h)")
      ->type_name("DURATION");
  token->add_option("--out", options->out, "Write the token to this file, with mode 0600 (default: print it)")->type_name("FILE");

  auto* serve = add("serve", "Run the issuer, which accepts tokens, renews certificates and distributes revocations",
                    "Examples:\n  tideline trust serve ca --listen 0.0.0.0:7410", trust_serve);
  add_authority(*serve);
  serve->add_option("--listen", options->listen, "Address to listen on")->type_name("HOST:PORT")->capture_default_str();
  add_log_level_option(*serve);

  auto* join = add("join", "Create a key on this host, and exchange a token for its certificate",
                   "Examples:\n  tideline trust join 192.0.2.10:7410\n"
                   "  tideline trust join 192.0.2.30:7410 --token-file laptop.token --out laptop-trust",
                   trust_join);
  join->add_option("issuer", options->issuer, "HOST:PORT that `tideline fleet invite` has printed, or of `tideline trust serve`")
      ->required();
  join->add_option("--token-file", options->token_file, "File with the token; -: standard input")
      ->type_name("FILE")
      ->capture_default_str();
  join->add_option("--out", options->out,
                   "The trust folder to write (default: the account's, which commands use without --trust)")
      ->type_name("FOLDER");
  join->add_option("--timeout", options->timeout, "How long to retry an unreachable issuer")
      ->type_name("DURATION")
      ->capture_default_str();
  add_log_level_option(*join);

  auto* revoke = add("revoke", "Revoke the certificates and tokens of a name, or one certificate",
                     "Examples:\n"
                     "  tideline trust revoke ca gateway\n"
                     "  tideline trust revoke ca --serial 4F0C6D2A9B1E47D38A5C0E7F1B2D3C4E",
                     trust_revoke);
  add_authority(*revoke);
  revoke->add_option("name", options->name, "Revoke all certificates and unused tokens of this name");
  revoke->add_option("--serial", options->serial, "Revoke this certificate and its renewals")->type_name("HEX");

  auto* show = add("show", "Describe an authority, a trust folder or a certificate",
                   "Examples:\n"
                   "  tideline trust show ca\n"
                   "  tideline trust show gateway-trust -o json",
                   [](const TrustArguments& given, const Context& shown) { return show_trust(shown, given.folder, given.all); });
  show->add_option("path", options->folder, "An authority's folder, a trust folder or a PEM file")->required();
  show->add_flag("--all", options->all, "Of an authority, also list renewed certificates and tokens that no longer work");

  for (auto* command : {init, issue, token, join, revoke, show}) add_output_option(*command, context);
}

}  // namespace tideline::app
