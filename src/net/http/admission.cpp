#include "net/http/admission.h"

#include <fmt/format.h>

#include "net/http/authenticator.h"
#include "net/http/form.h"

namespace tideline::http {

Admission::Admission(const ServerSettings& settings, LogLimit& refusals, std::string client, const Request& head, bool has_body)
    : settings_(settings), refusals_(refusals), client_(std::move(client)) {
  const Security& security = settings_.security;
  if (!has_body && (head.method == "GET" || head.method == "HEAD") && security.is_public && security.is_public(head.path)) {
    state_ = State::kPublic;
    return;
  }
  credential_ = parse_credential(head.header("authorization"), head.header("x-api-key"));
  if (credential_.empty() && has_body && security.accepts_form_key && security.authenticator->has_key_file() &&
      is_form(head.header("content-type"))) {
    form_type_ = head.header("content-type");
    state_ = State::kNeedsBody;
    return;
  }
  check();
}

Admission::State Admission::check() {
  if (state_ == State::kPublic) return state_;
  const Verdict verdict = settings_.security.authenticator->check(credential_, client_);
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
  const Authenticator& authenticator = *settings_.security.authenticator;
  const std::string_view wanted = !authenticator.has_login_file() ? "API key"
                                  : authenticator.has_key_file()  ? "API key or login"
                                                                  : "login";
  std::string message;
  if (is_busy_) {
    message = "too many login attempts; try again";
  } else if (!credential_.empty()) {
    message = fmt::format("incorrect {}", wanted);
  } else if (searched_ >= kBytesBeforeKeyMax) {
    message = fmt::format("no API key in the first {} bytes: send the field api_key before the image", kBytesBeforeKeyMax);
  } else {
    message = fmt::format("{} required", wanted);
    if (authenticator.has_key_file())
      message += fmt::format(": send the key as 'Authorization: Bearer KEY', as 'X-API-Key: KEY', or as {}",
                             settings_.security.accepts_form_key ? "the form field api_key" : "the password of any user");
  }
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
