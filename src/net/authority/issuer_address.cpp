#include "net/authority/issuer_address.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/platform/command_folder.h"
#include "core/platform/host.h"
#include "net/authority/folder.h"
#include "net/transport/transport.h"

namespace tideline::authority {

Result<Address> with_default_port(const std::string& text, std::uint16_t port) {
  if (!text.starts_with('[') && std::ranges::count(text, ':') > 1) return parse_address(fmt::format("[{}]:{}", text, port));
  const bool has_port = !text.ends_with(']') && text.find(':') != std::string::npos;
  TIDELINE_TRY(Address address, parse_address(has_port ? text : fmt::format("{}:{}", text, port)));
  if (text.empty() || text.starts_with(':')) address.host.clear();
  return address;
}

Result<Address> choose_issuer(const std::string& folder, const std::string& listen) {
  TIDELINE_TRY(const std::optional<Address> stored, read_issuer(folder));
  if (listen.empty() && stored) return *stored;
  auto wanted = with_default_port(listen, kIssuerPort);
  if (!wanted) return with_context(wanted.error(), "--listen");
  if (wanted->host.empty())
    return Error{
        ErrorCode::kInvalidArgument,
        "there is no open port for joining yet: add --listen with this machine's address (`hostname -I` shows it). If "
        "the new machine cannot reach this one, have this site join it (docs/start/many-sites.md), or without a site use "
        "--out FOLDER"};
  // The running issuer may hold the port.
  const bool keeps_port = stored && stored->port == wanted->port;
  const auto transport = make_tcp_transport({});
  const auto trial = transport->listen(keeps_port ? Address{wanted->host, 0} : *wanted);
  if (!trial) return with_context(trial.error(), "--listen takes an address of this machine");
  if (!keeps_port) wanted->port = (*trial)->address().port;
  return wanted;
}

Status check_issuer_host(const Address& issuer) {
  const auto transport = make_tcp_transport({});
  // The running issuer may hold the port.
  TIDELINE_CHECK_OK(transport->listen({issuer.host, 0}));
  return {};
}

std::string issuer_word(const Address& issuer) {
  const bool is_any = issuer.host == "0.0.0.0" || issuer.host == "::";
  const std::string text = to_string(Address{is_any ? host_name() : issuer.host, issuer.port});
  return text.starts_with('[') ? shell_word(text) : text;
}

}  // namespace tideline::authority
