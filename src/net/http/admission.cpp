#include "net/http/admission.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/platform/peer_account.h"
#include "net/http/authenticator.h"
#include "net/http/form.h"
#include "net/http/generated_key.h"

namespace tideline::http {

PeerFacts peer_facts(int socket, const Security& security) {
  static const std::array kLoopback{*parse_network("127.0.0.0/8"), *parse_network("::1")};
  const bool asks_account = security.gate.exempt == Exempt::kOwner || security.side_gate.exempt == Exempt::kOwner;
  return {.is_open_to = has_peer_in(socket, security.open_to),
          .is_on_loopback = has_peer_in(socket, kLoopback),
          .is_owner = asks_account && is_from_owner(socket)};
}

Admission::Admission(const ServerSettings& settings, LogLimit& refusals, std::string client, const PeerFacts& peer,
                     const Request& head, bool has_body)
    : settings_(settings), gate_(settings.security.gate_of(head.path)), refusals_(refusals), client_(std::move(client)) {
  const Security& security = settings_.security;
  const bool may_be_clear = !security.certificate || peer.is_open_to || (peer.is_on_loopback && !security.authority.empty());
  if (!has_body && (head.method == "GET" || head.method == "HEAD") && security.is_public && security.is_public(head.path)) {
    state_ = State::kPublic;
    return;
  }
  lacks_https_ = !head.is_https && !may_be_clear;
  if (lacks_https_) return;
  is_exempt_ =
      (peer.is_open_to && !gate_.given) || gate_.exempt == Exempt::kEveryone || (gate_.exempt == Exempt::kOwner && peer.is_owner);
  if (is_exempt_) {
    state_ = State::kAdmitted;
    return;
  }
  credential_ = parse_credential(head.header("authorization"), head.header("x-api-key"));
  if (credential_.empty() && has_body && security.accepts_form_key && takes_keys() && is_form(head.header("content-type"))) {
    form_type_ = head.header("content-type");
    state_ = State::kNeedsBody;
    return;
  }
  check();
}

bool Admission::takes_keys() const { return !gate_.generated.empty() || (gate_.given && gate_.given->has_key_file()); }

Admission::State Admission::check() {
  if (state_ == State::kPublic || is_exempt_ || lacks_https_) return state_;
  const bool has_key = std::ranges::any_of(gate_.generated, [&](const auto& key) { return key->accepts(credential_); });
  const Verdict verdict = has_key       ? Verdict::kAccepted
                          : gate_.given ? gate_.given->check(credential_, client_)
                                        : Verdict::kRefused;
  is_busy_ = verdict == Verdict::kBusy;
  state_ = verdict == Verdict::kAccepted ? State::kAdmitted : verdict == Verdict::kPending ? State::kHashing : State::kRefused;
  return state_;
}

Admission::State Admission::read_form(std::string_view body, bool is_complete) {
  const bool is_last = is_complete || body.size() >= kBytesBeforeKeyMax;
  // Searching only when the size has doubled keeps the total cost linear.
  if (!is_last && body.size() <= 2 * searched_) return state_;
  searched_ = body.size();
  auto key = find_field(form_type_, body, is_complete, "api_key");
  if (!key && !is_last) return state_;
  if (key && !key->empty()) credential_.keys.push_back(std::move(*key));
  return check();
}

Response Admission::refusal() const {
  if (lacks_https_) {
    refusals_.log(LogLevel::kWarning,
                  fmt::format("refused plain HTTP from {}; --open-to admits a client that has no HTTPS", client_));
    return settings_.error_reply(400, "this port serves HTTPS: use https:// in the address");
  }
  const bool takes_logins = gate_.given && gate_.given->has_login_file();
  const std::string_view wanted = !takes_logins ? "API key" : takes_keys() ? "API key or login" : "login";
  std::string message;
  if (is_busy_) {
    message = "too many login attempts; try again";
  } else if (!credential_.empty()) {
    message = fmt::format("incorrect {}", wanted);
  } else if (searched_ >= kBytesBeforeKeyMax) {
    message = fmt::format("no API key in the first {} bytes: send the field api_key before the image", kBytesBeforeKeyMax);
  } else {
    message = fmt::format("{} required", wanted);
    if (takes_keys())
      message += fmt::format(": send the key as 'Authorization: Bearer KEY', as 'X-API-Key: KEY', or as {}",
                             settings_.security.accepts_form_key ? "the form field api_key" : "the password of any user");
  }
  if (!is_busy_ && !gate_.generated.empty())
    message += fmt::format("; the server keeps the key in trust/http/{}.key", gate_.generated.front()->name());
  if (!credential_.empty() || !form_type_.empty())
    refusals_.log(LogLevel::kWarning, fmt::format("refused a request from {}: {}", client_, message));
  Response response = settings_.error_reply(is_busy_ ? 429 : 401, message);
  if (is_busy_)
    response.headers.emplace_back("Retry-After", "1");
  else
    response.headers.emplace_back("WWW-Authenticate", R"(Basic realm="Tideline", charset="UTF-8")");
  return response;
}

}  // namespace tideline::http
