// WAV files, resampling, and the sections of series and sound. tests/signal compares the features with Kaldi's.
#include <algorithm>
#include <cmath>
#include <cstring>
#include <numbers>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/signal/resampler.h"
#include "models/signal/signal_steps.h"
#include "models/signal/wav.h"

namespace tideline {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using Shape = std::vector<std::int64_t>;

Result<SignalSection> parse(const std::string& yaml) {
  TIDELINE_TRY(const YamlNode node, parse_yaml(yaml, "model.yaml"));
  return read_signal_section(node);
}

Result<SignalSection> fit(const std::string& yaml, Shape shape = {kUnknownRank}) {
  TIDELINE_TRY(SignalSection section, parse(yaml));
  return fit_signal(std::move(section), {"x", DType::kFloat32, std::move(shape)});
}

template <typename T>
std::string error_of(const Result<T>& result) {
  return result ? "no error" : result.error().message;
}

Result<std::vector<float>> prepare(const SignalSection& section, const Tensor& request) {
  TIDELINE_TRY(const Tensor made, run_signal_steps(section, view(request)));
  std::vector<float> values(made.data.size() / sizeof(float));
  std::memcpy(values.data(), made.data.data(), made.data.size());
  return values;
}

Tensor clip_of(const std::vector<float>& samples, std::uint32_t rate) {
  Tensor file;
  file.data = encode_wav(samples, rate);
  file.spec = {"", DType::kUint8, {std::ssize(file.data.span())}};
  return file;
}

std::vector<float> tone(double hz, std::uint32_t rate, std::size_t count) {
  std::vector<float> samples(count);
  for (std::size_t i = 0; i < count; ++i)
    samples[i] = static_cast<float>(0.5 * std::sin(2 * std::numbers::pi * hz * static_cast<double>(i) / rate));
  return samples;
}

TEST(Wav, KeepsEveryValue) {
  std::vector<float> samples;
  for (int level = -32768; level < 32768; ++level) samples.push_back(static_cast<float>(level) / 32768);
  const SoundClip clip = decode_wav(encode_wav(samples, 22050).span()).value();
  EXPECT_EQ(clip.rate, 22050U);
  EXPECT_EQ(clip.samples, samples);
  EXPECT_EQ(encode_wav(samples, 22050).size(), kWavHeaderBytes + 2 * samples.size());
  const std::vector<float> odd{2, -2, 1e-7F, std::nanf("")};
  EXPECT_THAT(decode_wav(encode_wav(odd, 8000).span()).value().samples, ElementsAre(2, -2, 1e-7F, 0));
}

TEST(Wav, ReadsDataWhoseSizeWasNeverWritten) {
  for (const int filler : {0x00, 0xff}) {
    Buffer file = encode_wav(std::vector{0.5F, -0.25F}, 8000);
    std::memset(file.data() + kWavHeaderBytes - 4, filler, 4);
    EXPECT_THAT(decode_wav(file.span()).value().samples, ElementsAre(0.5F, -0.25F));
  }
}

TEST(Wav, Rf64StatesTheSizeOfItsSamplesInAChunk) {
  const auto samples = [](char size, const std::string& after) {
    const Buffer plain = encode_wav(std::vector{0.5F, -0.25F}, 8000);
    std::string file(reinterpret_cast<const char*>(plain.data()), plain.size()), sizes = "ds64" + std::string(32, '\0');
    sizes[4] = 28;
    sizes[16] = size;
    file.replace(kWavHeaderBytes - 4, 4, 4, '\xff').replace(0, 4, "RF64").insert(12, sizes).append(after);
    return decode_wav(std::as_bytes(std::span(file))).value().samples;
  };
  EXPECT_THAT(samples(4, std::string("LIST\4\0\0\0INFO", 12)), ElementsAre(0.5F, -0.25F));
  EXPECT_THAT(samples(0, ""), ElementsAre(0.5F, -0.25F));  // as ffmpeg writes to a pipe
}

TEST(Wav, DamagedHeadersGiveAnErrorOrNoMoreSamplesThanBytes) {
  std::mt19937 random(2018);
  const Buffer whole = encode_wav(tone(440, 8000, 40), 8000);
  int refused = 0;
  for (int round = 0; round < 20'000; ++round) {
    Buffer file = Buffer::copy_of(whole.span().first(1 + random() % whole.size()));
    file.data()[random() % std::min(file.size(), kWavHeaderBytes)] = static_cast<std::byte>(random());
    const auto clip = decode_wav(file.span());
    refused += clip ? 0 : 1;
    ASSERT_TRUE(!clip || (clip->samples.size() <= file.size() && clip->rate >= kSoundRateMin)) << "round " << round;
  }
  EXPECT_GT(refused, 5000);
}

TEST(Resampler, KeepsAToneInPlaceAndRemovesWhatWouldAlias) {
  const std::vector<float> kept = resample_clip(tone(1000, 44100, 44100), 44100, 16000).value();
  const std::vector<float> removed = resample_clip(tone(9000, 44100, 44100), 44100, 16000).value();
  const std::vector<float> expected = tone(1000, 16000, 16000);
  ASSERT_EQ(kept.size(), expected.size());
  for (std::size_t i = 500; i < 15500; ++i) {
    ASSERT_NEAR(kept[i], expected[i], 1e-4) << i;
    ASSERT_NEAR(removed[i], 0, 1e-5) << i;
  }
}

TEST(Resampler, AStreamInPiecesEqualsTheWholeClip) {
  std::mt19937 random(2018);
  for (const std::uint32_t from : {8000U, 16000U, 44100U, 48000U}) {
    const std::vector<float> samples = tone(700, from, 20'000);
    Resampler resampler = std::move(Resampler::create(from, 16000)).value();
    for (int stream = 0; stream < 2; ++stream) {
      std::vector<float> out;
      for (std::span<const float> rest = samples; !rest.empty();) {
        const std::size_t count = std::min<std::size_t>(random() % 700, rest.size());
        ASSERT_TRUE(resampler.process(rest.first(count), out));
        rest = rest.subspan(count);
      }
      ASSERT_TRUE(resampler.flush(out));
      EXPECT_EQ(out, resample_clip(samples, from, 16000).value()) << from << " Hz, stream " << stream;
    }
  }
}

TEST(SignalSteps, NormaliseEachFieldInEachLayout) {
  const auto prepared = [](const std::string& layout) {
    const SignalSection section = fit("{window: {length: 3}, mean: [1, 10], std: [1, 10], layout: " + layout + "}").value();
    return prepare(section, window_tensor(section, std::vector<float>{1, 40, 2, 50, 3, 60}).value()).value();
  };
  EXPECT_THAT(prepared("nlc"), ElementsAre(0, 3, 1, 4, 2, 5));
  EXPECT_THAT(prepared("flat"), ElementsAre(0, 3, 1, 4, 2, 5));
  EXPECT_THAT(prepared("ncl"), ElementsAre(0, 1, 2, 3, 4, 5));
}

TEST(SignalSteps, RefuseWindowsOfAnotherSizeOrWithNaN) {
  const SignalSection section = fit("{window: {length: 2}, fields: 1}").value();
  EXPECT_THAT(error_of(window_tensor(section, std::vector<float>{1, 2, 3})), HasSubstr("found 3 values"));
  Tensor request = window_tensor(section, std::vector<float>{1, std::nanf("")}).value();
  EXPECT_THAT(error_of(prepare(section, request)), HasSubstr("value 1 is nan"));
  request.spec.shape = {1, 2};
  EXPECT_THAT(error_of(prepare(section, request)), HasSubstr("expects float32[2,1]"));
}

TEST(SignalSteps, PadShortClipsAndCropLongOnesOnlyIfAsked) {
  const auto window = [](const std::string& crop, std::size_t count) {
    std::vector<float> samples;
    while (samples.size() < count) samples.push_back(static_cast<float>(samples.size() + 1) / 32768);
    return prepare(fit("{type: sound, rate: 8000, scale: 32768, window: {length: 3, context: 2}, crop: " + crop + "}").value(),
                   clip_of(samples, 8000));
  };
  EXPECT_THAT(window("none", 2).value(), ElementsAre(0, 0, 1, 2, 0));
  EXPECT_THAT(window("none", 4).value(), ElementsAre(0, 1, 2, 3, 4));
  EXPECT_THAT(window("none", 5).value(), ElementsAre(1, 2, 3, 4, 5));
  EXPECT_THAT(error_of(window("none", 9)), HasSubstr("crop: start"));
  EXPECT_THAT(error_of(window("none", 0)), HasSubstr("without samples"));
  EXPECT_THAT(window("start", 9).value(), ElementsAre(1, 2, 3, 4, 5));
  EXPECT_THAT(window("centre", 9).value(), ElementsAre(3, 4, 5, 6, 7));
}

TEST(SignalSteps, TakeTheChosenChannel) {
  Tensor stereo = clip_of({0.5F, -0.5F, 0.25F, -0.25F}, 8000);
  stereo.data.data()[22] = std::byte{2};  // channels
  stereo.data.data()[32] = std::byte{4};  // bytes of a block
  const auto window = [](const std::string& keys, const Tensor& clip) {
    const SignalSection section = fit("{type: sound, rate: 8000, window: {length: 2}" + keys + "}").value();
    return prepare(parse_signal_section_json(write_signal_steps(section)).value(), clip);
  };
  EXPECT_THAT(window("", stereo).value(), ElementsAre(0, 0));
  EXPECT_THAT(window(", channel: 2", stereo).value(), ElementsAre(-0.5F, -0.25F));
  EXPECT_THAT(window(", channel: 2", clip_of({0.5F, 0.25F}, 8000)).value(), ElementsAre(0.5F, 0.25F));
  EXPECT_THAT(error_of(window(", channel: 3", stereo)), HasSubstr("has 2 channels"));
  EXPECT_THAT(error_of(parse("{window: {length: 2}, channel: 1}")), HasSubstr("only sound"));
}

TEST(SignalSection, FitsInputsWithOpenDimensionsAndOnes) {
  const std::string series = "{window: {length: 128}}", waveform = "{type: sound, rate: 16000, window: {length: 1s}}";
  EXPECT_EQ(fit(series, {-1, 128, 3}).value().fields, 3U);
  EXPECT_EQ(fit(series, {-1, -1, 6}).value().shape, (Shape{1, 128, 6}));
  EXPECT_EQ(fit(series, {1, 128}).value().fields, 1U);
  EXPECT_EQ(fit(waveform, {-1, -1}).value().shape, (Shape{1, 16000}));
  EXPECT_EQ(fit(waveform, {-1, 1, -1}).value().shape, (Shape{1, 1, 16000}));
  const std::string mfcc = "{type: sound, rate: 16000, window: {length: 1s}, features: {type: mfcc}}";
  EXPECT_EQ(fit(mfcc, {-1, 98, 13, 1}).value().shape, (Shape{1, 98, 13, 1}));
  EXPECT_THAT(error_of(fit(mfcc, {1, 49, 10})), HasSubstr("produces float32[1,98,13]"));
  EXPECT_THAT(error_of(fit(series, {1, 3, 128})), HasSubstr("set `layout: ncl`"));
  EXPECT_THAT(error_of(fit(series, {1, 384})), HasSubstr("set `layout: flat`"));
  EXPECT_THAT(error_of(fit(series, {-1, -1, -1})), HasSubstr("set `fields`"));
}

TEST(SignalSection, IsReadAsItWasWritten) {
  for (const char* yaml :
       {R"({window: {length: 2.56s, hop: 64}, rate: 50, fields: [x, "y: \"1\"", "no"], range: {x: [-1, 1e9]}, std: 1e-7})",
        "{window: {length: 4}, fields: 2, range: [0, 1], mean: [0.1, -3], layout: ncl}",
        "{type: sound, rate: 22050, window: {length: 1s, context: 7}, crop: centre, scale: 1e-6, features: {type: mfcc, "
        "high: -400, taper: hamming, energy: false, snip_edges: false}}"}) {
    EXPECT_EQ(parse(write_signal_section(parse(yaml).value())).value(), parse(yaml).value()) << yaml;
    EXPECT_EQ(parse_signal_section_json(write_signal_section(fit(yaml).value())).value(), fit(yaml).value()) << yaml;
  }
  EXPECT_EQ(write_signal_steps(fit("{window: {length: 2s, hop: 1}, rate: 4, fields: [a], range: [0, 1]}").value()),
            write_signal_steps(fit("{window: {length: 8}, fields: 1}").value()));
}

TEST(SignalSection, NamesWhatIsWrong) {
  const std::string sound = "type: sound, rate: 16000, window: {length: 1s}, ";
  for (const auto& [yaml, message] : std::vector<std::pair<std::string, std::string>>{
           {"window: {length: 0}", "expected 1 to"},
           {"window: {length: 2s}", "needs `rate`"},
           {"window: {length: 8, context: 2}", "only sound"},
           {"window: {length: 8}, features: {type: mfcc}", "add `type: sound`"},
           {"window: {length: 8}, fields: [x, x]", "appears twice"},
           {"window: {length: 8}, fields: [x], range: {y: [0, 1]}", "not listed in `fields`"},
           {"window: {length: 8}, fields: 3, mean: [1, 2]", "each of the 3 fields"},
           {"window: {length: 8}, std: 0", "std"},
           {"window: {length: 16000000}, fields: 2", "at most"},
           {"type: sound, window: {length: 8}", "sample rate"},
           {sound + "fields: 2", "only a series"},
           {sound + "features: {type: log-mel, lifter: 2}", "only `type: mfcc`"},
           {sound + "features: {type: mfcc, bins: 10}", "at least as many bins"},
           {sound + "features: {type: mfcc, high: 9000}", "8000"},
           {sound + "features: {type: mfcc, frame: 2s}", "do not fit"},
           {sound + "features: {type: mfcc, frame: 8192, step: 1, snip_edges: false}", "too many"}})
    EXPECT_THAT(error_of(parse("{" + yaml + "}")), HasSubstr(message)) << yaml;
}

}  // namespace
}  // namespace tideline
